package cli

import (
	"fmt"
	"io"
	"sync"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

// stage is where a command that takes a while says what happens. On a terminal the last line is the status, which is written over.
type stage struct {
	mu   sync.Mutex
	out  io.Writer
	live bool
	last string
	// beats counts the calls of status. Off a terminal, one in every so many is printed.
	beats, every int
}

func newStage(e program.Environment, out io.Writer, every int) *stage {
	if terminal.Terminal(e.Out) {
		return &stage{out: &terminal.Visible{To: e.Out, Colours: true, Program: e.Program.Name}, live: true}
	}
	return &stage{out: out, every: every}
}

// rewrite goes back to the beginning of the line and empties it.
const rewrite = "\x1b[G\x1b[K"

// say writes lines that stay. A terminal that is gone ends the demo by a signal, so nobody looks at errors here.
func (s *stage) say(lines string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.live {
		fmt.Fprintln(s.out, lines)
		return
	}
	fmt.Fprint(s.out, rewrite, lines, "\n", s.last)
}

func (s *stage) print(t *terminal.Table) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = t.Print(s.out)
}

// status is called at a steady rate.
func (s *stage) status(line string) {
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

// clear removes the status.
func (s *stage) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != "" {
		fmt.Fprint(s.out, rewrite)
	}
	s.last = ""
}

// close leaves the status as it is; what follows stands below it.
func (s *stage) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != "" {
		fmt.Fprintln(s.out)
	}
	s.last, s.live = "", false
}
