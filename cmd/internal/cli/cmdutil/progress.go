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
	mu         sync.Mutex
	out        io.Writer
	onTerminal bool
	status     string
	// statusCount counts the calls of status. Off a terminal, one in every so many is printed.
	statusCount, printEvery int
}

func NewProgress(e program.Environment, out io.Writer, printEvery int) *Progress {
	if terminal.IsTerminal(e.Out) {
		return &Progress{out: &terminal.SafeWriter{To: e.Out, Colours: true, Program: e.Program.Name}, onTerminal: true}
	}
	return &Progress{out: out, printEvery: printEvery}
}

// clearLine goes back to the beginning of the line and empties it.
const clearLine = "\x1b[G\x1b[K"

// Println writes lines that stay. A terminal that is gone ends the demo by a signal, so nobody looks at errors here.
func (p *Progress) Println(lines string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.onTerminal {
		fmt.Fprintln(p.out, lines)
		return
	}
	fmt.Fprint(p.out, clearLine, lines, "\n", p.status)
}

func (p *Progress) PrintTable(t *terminal.Table) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = t.Print(p.out)
}

// SetStatus is called at a steady rate.
func (p *Progress) SetStatus(line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.statusCount++; p.onTerminal {
		p.status = line
		fmt.Fprint(p.out, clearLine, line)
		return
	}
	if p.statusCount%p.printEvery == 0 {
		fmt.Fprintln(p.out, line)
	}
}

// ClearStatus removes the status.
func (p *Progress) ClearStatus() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.status != "" {
		fmt.Fprint(p.out, clearLine)
	}
	p.status = ""
}

// Close leaves the status as it is; what follows stands below it.
func (p *Progress) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.status != "" {
		fmt.Fprintln(p.out)
	}
	p.status, p.onTerminal = "", false
}
