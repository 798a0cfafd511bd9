package cmdutil

import (
	"fmt"
	"io"
	"sync"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

// Progress prints the output of a long-running command. On a terminal, the last line is a status that is updated in place. Progress is
// safe for concurrent use.
type Progress struct {
	mu         sync.Mutex
	out        io.Writer
	onTerminal bool
	status     string
	// statusCount counts the calls of SetStatus. If the output is not a terminal, only one status in printEvery is printed.
	statusCount, printEvery int
}

// NewProgress returns a Progress that writes to the terminal, or to out if the standard output is not a terminal. In that case, it
// prints one status in printEvery.
func NewProgress(e program.Environment, out io.Writer, printEvery int) *Progress {
	if terminal.IsTerminal(e.Out) {
		return &Progress{out: &terminal.SafeWriter{To: e.Out, Colours: true, Program: e.Program.Name}, onTerminal: true}
	}
	return &Progress{out: out, printEvery: printEvery}
}

// clearLine is the escape sequence that moves the cursor to the start of the line and erases the line.
const clearLine = "\x1b[G\x1b[K"

// Println prints permanent lines above the status. It ignores write errors, because a closed terminal ends the command with a signal.
func (p *Progress) Println(lines string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.onTerminal {
		fmt.Fprintln(p.out, lines)
		return
	}
	fmt.Fprint(p.out, clearLine, lines, "\n", p.status)
}

// PrintTable prints a table. The status must be empty.
func (p *Progress) PrintTable(t *terminal.Table) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = t.Print(p.out)
}

// SetStatus replaces the status line. Call it at a fixed interval.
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

// ClearStatus removes the status line from the terminal.
func (p *Progress) ClearStatus() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.status != "" {
		fmt.Fprint(p.out, clearLine)
	}
	p.status = ""
}

// Close keeps the last status as a permanent line, so that later output appears below it.
func (p *Progress) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.status != "" {
		fmt.Fprintln(p.out)
	}
	p.status, p.onTerminal = "", false
}
