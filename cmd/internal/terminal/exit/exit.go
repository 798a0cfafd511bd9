package exit

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"holon/configs"
	"holon/modules"
	"holon/modules/storage"
	"holon/transport/formats"
)

// The exit codes, after sysexits.h.
const (
	OK      = 0
	Failed  = 1
	Usage   = 64
	Corrupt = 65
	InUse   = 75
	Config  = 78
	// Unavailable and Interrupted are those of holon chaos, whose Failed means findings.
	Unavailable = 69
	Interrupted = 130
)

// Error is an error that knows its exit code and the command to type next.
type Error struct {
	Code       int
	Text, Next string
}

func (e *Error) Error() string { return e.Text }

// Errorf returns an error that ends the program with Failed, and next to type.
func Errorf(next, format string, args ...any) error {
	return &Error{Code: Failed, Text: fmt.Sprintf(format, args...), Next: next}
}

// UsageError returns the error for arguments that a command does not take.
func UsageError(c *cobra.Command, text string) error {
	return &Error{Code: Usage, Text: strings.TrimSpace(text), Next: c.CommandPath() + " --help"}
}

// Explain returns what to print of an error and the exit code.
func Explain(err error) (string, int) {
	if _, ok := errors.AsType[*configs.Error](err); ok {
		return err.Error(), Config // it renders itself, with position and next command
	}
	code, next := Failed, ""
	locked, isLocked := errors.AsType[*storage.LockedError](err)
	exitErr, isExitErr := errors.AsType[*Error](err)
	_, isForeign := errors.AsType[*storage.ForeignError](err)
	_, isNewer := errors.AsType[*formats.NewerError](err)
	_, isOwnPort := errors.AsType[*modules.OwnPortError](err)
	_, isNewerStore := errors.AsType[*storage.NewerStoreError](err)
	switch {
	case isExitErr:
		code, next = exitErr.Code, exitErr.Next
	case isOwnPort:
		code = Config
	case isNewer, isNewerStore:
		code, next = Corrupt, "use that release or a later one"
	case errors.Is(err, storage.ErrCorrupt):
		code, next = Corrupt, "set the damaged file aside unchanged, and put a good copy in its place"
	case isForeign:
		code, next = Corrupt, "put the module's own file there, or use another data dir: --data-dir ./holon-data-2"
	case isLocked && locked.Owner.Node != "":
		code, next = InUse, fmt.Sprintf("stop node %s, or use another data dir: --data-dir ./holon-data-2", locked.Owner.Node)
	case isLocked:
		code, next = InUse, "stop that process, or use another data dir: --data-dir ./holon-data-2"
	}
	text := "holon: " + strings.TrimSpace(err.Error())
	if next != "" {
		text += "\n  → " + next
	}
	return text, code
}
