package terminal

import (
	"os"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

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
