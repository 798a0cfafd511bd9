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

// IsTerminal reports whether a reader or writer is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// EnableSingleKeyInput makes a terminal deliver each key immediately and without echo, until restore is called. Ctrl-C still interrupts. If
// in is not a terminal, EnableSingleKeyInput does nothing.
func EnableSingleKeyInput(in io.Reader) (restore func(), err error) {
	f, ok := in.(*os.File)
	if !ok || !IsTerminal(f) {
		return func() {}, nil
	}
	// Ignore the signals that would suspend this process if it reads or configures the terminal while in the background.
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
	return func() { _ = unix.IoctlSetTermios(int(f.Fd()), setTermios, before) }, nil // a closed terminal needs no restoring
}

// WindowSize returns the columns and rows of a terminal, or zeros if they are unknown.
func WindowSize(terminal *os.File) (width, height int) {
	size, err := unix.IoctlGetWinsize(int(terminal.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, 0
	}
	return int(size.Col), int(size.Row)
}

// Width returns the number of columns that a line takes. It counts double-width characters as one column.
func Width(line string) int { return utf8.RuneCountInString(line) }

// TruncateToWidth shortens a line to width columns. A width of 0 means no limit.
func TruncateToWidth(line string, width int) string {
	if width <= 0 || Width(line) <= width {
		return line
	}
	return string([]rune(line)[:width-1]) + "…"
}
