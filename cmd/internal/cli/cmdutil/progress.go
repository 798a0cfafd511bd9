package cmdutil

import (
	"fmt"
	"io"
	"sync"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

// Progress is where a command that takes a while says what happens. On a terminal the last line is the status, which is written over.
type Progress struct {
	mu   sync.Mutex
	out  io.Writer
	live bool
	last string
	// beats counts the calls of status. Off a terminal, one in every so many is printed.
	beats, every int
}

func NewProgress(e program.Environment, out io.Writer, every int) *Progress {
	if terminal.IsTerminal(e.Out) {
		return &Progress{out: &terminal.SafeWriter{To: e.Out, Colours: true, Program: e.Program.Name}, live: true}
	}
	return &Progress{out: out, every: every}
}

// rewrite goes back to the beginning of the line and empties it.
const rewrite = "\x1b[G\x1b[K"

// Say writes lines that stay. A terminal that is gone ends the demo by a signal, so nobody looks at errors here.
func (s *Progress) Say(lines string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.live {
		fmt.Fprintln(s.out, lines)
		return
	}
	fmt.Fprint(s.out, rewrite, lines, "\n", s.last)
}

func (s *Progress) Print(t *terminal.Table) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = t.Print(s.out)
}

// Status is called at a steady rate.
func (s *Progress) Status(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.beats++; s.live {
		s.last = line
		fmt.Fprint(s.out, rewrite, line)
		return
	}
	if s.beats%s.every == 0 {
		fmt.Fprintln(s.out, line)
	}
}

// Clear removes the status.
func (s *Progress) Clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != "" {
		fmt.Fprint(s.out, rewrite)
	}
	s.last = ""
}

// Close leaves the status as it is; what follows stands below it.
func (s *Progress) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != "" {
		fmt.Fprintln(s.out)
	}
	s.last, s.live = "", false
}
