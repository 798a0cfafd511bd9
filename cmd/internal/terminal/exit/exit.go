package exit

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"holon/configs/runtime/loader"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/formats"
)

// The exit codes. Those from 64 to 78 follow sysexits.h.
const (
	OK      = 0
	Failed  = 1
	Usage   = 64
	Corrupt = 65
	InUse   = 75
	Config  = 78
	// Only `holon chaos` and `holon check` use the exit code Unavailable, and only the first Interrupted. In these commands, the usual code
	// Failed means that the test has found defects.
	Unavailable = 69
	Interrupted = 130
)

// Error is an error with an exit code. Text describes the failure. Next advises the user what to do, and may be empty.
type Error struct {
	Code       int
	Text, Next string
}

func (e *Error) Error() string { return e.Text }

// Errorf returns an Error with the exit code 1. The first argument advises the user what to do next, and may be empty.
func Errorf(advice, format string, args ...any) error {
	return &Error{Code: Failed, Text: fmt.Sprintf(format, args...), Next: advice}
}

// UsageError returns the error for wrong arguments or flags. It refers the user to the command's help.
func UsageError(c *cobra.Command, text string) error {
	return &Error{Code: Usage, Text: strings.TrimSpace(text), Next: c.CommandPath() + " --help"}
}

// refusedRelease is the error of a start that would lose work.
type refusedRelease interface {
	error
	AcceptableNames() string
}

// MessageAndCode returns the message to print for err, and the exit code.
func MessageAndCode(err error) (string, int) {
	if _, ok := errors.AsType[*loader.Error](err); ok {
		return err.Error(), Config // a loader.Error already has its position and next step
	}
	code, next := Failed, ""
	locked, isLocked := errors.AsType[*disk.LockedError](err)
	exitErr, isExitErr := errors.AsType[*Error](err)
	_, isForeign := errors.AsType[*store.ForeignError](err)
	_, isNewer := errors.AsType[*formats.NewerError](err)
	_, isOwnPort := errors.AsType[*kernel.OwnPortError](err)
	_, isNewerStore := errors.AsType[*migrate.NewerStoreError](err)
	refused, isRefused := errors.AsType[refusedRelease](err)
	switch {
	case isExitErr:
		code, next = exitErr.Code, exitErr.Next
	case isRefused && refused.AcceptableNames() == "":
		code, next = Corrupt, "correct the program"
	case isRefused:
		code, next = Corrupt, "correct the program, or accept the loss: run the same command with --accept "+refused.AcceptableNames()
	case isOwnPort:
		code = Config
	case isNewer, isNewerStore:
		code, next = Corrupt, "use that release or a later one"
	case errors.Is(err, store.ErrCorrupt):
		code, next = Corrupt, "set the damaged file aside unchanged, and put a good copy in its place"
	case isForeign:
		code, next = Corrupt, "put the module's own file there, or use another data dir: --data-dir ./holon-data-2"
	case isLocked && locked.Owner.Node != "":
		code, next = InUse, fmt.Sprintf("stop node %s, or use another data dir: --data-dir ./holon-data-2", locked.Owner.Node)
	case isLocked:
		code, next = InUse, "stop that process (its ID may be one inside a container), or use another data dir: --data-dir ./holon-data-2"
	}
	text := "holon: " + strings.TrimSpace(err.Error())
	if next != "" {
		text += "\n  → " + next
	}
	return text, code
}
