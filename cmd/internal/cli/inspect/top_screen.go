package inspect

import (
	"io"
	"os"
	"strings"

	"holon/cmd/internal/terminal"
)

// screen draws one text over the other on a terminal, and prints one after the other elsewhere.
type screen struct {
	terminal *os.File
	out      io.Writer
	drawn    bool
}

func newScreen(to, out io.Writer, program string) *screen {
	if !terminal.IsTerminal(to) {
		return &screen{out: out}
	}
	return &screen{terminal: to.(*os.File), out: &terminal.SafeWriter{To: to, Colours: true, Program: program}}
}

// show draws the lines, cut to the window.
func (s *screen) show(lines func(width int) []string) error {
	var b strings.Builder
	if s.terminal == nil {
		if s.drawn {
			b.WriteString("\n")
		}
		for _, l := range lines(0) {
			b.WriteString(l + "\n")
		}
	} else {
		width, height := terminal.WindowSize(s.terminal)
		all := lines(width)
		if height > 1 && len(all) > height-1 { // the cursor needs one
			all = append(all[:height-2:height-2], "…")
		}
		if !s.drawn {
			b.WriteString("\x1b[2J")
		}
		b.WriteString("\x1b[H")
		for _, l := range all {
			b.WriteString(terminal.TruncateToWidth(l, width) + "\x1b[K\n")
		}
		b.WriteString("\x1b[J")
	}
	s.drawn = true
	_, err := io.WriteString(s.out, b.String())
	return err
}

// beside puts one text at the right of another.
func beside(left, right []string) []string {
	wide := longestOf(left) + 3
	out := make([]string, max(len(left), len(right)))
	for i := range out {
		var l, r string
		if i < len(left) {
			l = left[i]
		}
		if i < len(right) {
			r = right[i]
		}
		out[i] = strings.TrimRight(l+strings.Repeat(" ", wide-terminal.Width(l))+r, " ")
	}
	return out
}

func longestOf(lines []string) (most int) {
	for _, l := range lines {
		most = max(most, terminal.Width(l))
	}
	return most
}
