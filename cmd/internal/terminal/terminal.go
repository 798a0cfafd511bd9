package terminal

import (
	"io"
	"os"
	"os/signal"
	"syscall"
	"unicode/utf8"

	"github.com/mattn/go-isatty"
	"golang.org/x/sys/unix"
)

// IsTerminal reports whether a person is at the other end of what a command reads or writes.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// ReadSingleKeys has a terminal hand over each key at once and without showing it, until restore is called. Ctrl-C stays what it is. What is no
// terminal is left alone.
func ReadSingleKeys(in io.Reader) (restore func(), err error) {
	f, ok := in.(*os.File)
	if !ok || !IsTerminal(f) {
		return func() {}, nil
	}
	// A command in the background would be stopped for reading or changing a terminal that is not its own.
	signal.Ignore(syscall.SIGTTIN, syscall.SIGTTOU)
	before, err := unix.IoctlGetTermios(int(f.Fd()), getTermios)
	if err != nil {
		return nil, err
	}
	now := *before
	now.Lflag &^= unix.ICANON | unix.ECHO
	now.Cc[unix.VMIN], now.Cc[unix.VTIME] = 1, 0
	if err := unix.IoctlSetTermios(int(f.Fd()), setTermios, &now); err != nil {
		return nil, err
	}
	return func() { _ = unix.IoctlSetTermios(int(f.Fd()), setTermios, before) }, nil // a terminal that is gone needs no restoring
}

// WindowSize returns how many columns and lines a terminal shows, 0 where it does not say.
func WindowSize(terminal *os.File) (width, height int) {
	size, err := unix.IoctlGetWinsize(int(terminal.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, 0
	}
	return int(size.Col), int(size.Row)
}

// Width is how many columns a line takes. Characters that take two are counted as one.
func Width(line string) int { return utf8.RuneCountInString(line) }

// TruncateToWidth shortens a line to a width, 0 for any.
func TruncateToWidth(line string, width int) string {
	if width <= 0 || Width(line) <= width {
		return line
	}
	return string([]rune(line)[:width-1]) + "…"
}
