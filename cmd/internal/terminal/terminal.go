package terminal

import (
	"os"

	"github.com/mattn/go-isatty"
)

// IsTerminal reports whether a person is at the other end of what a command reads or writes.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}
