package cmdutil

import (
	"fmt"
	"io"
	"sync"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

// ProgressPrinter prints the output of a long-running command. On a terminal, the last line is a status that is updated in place. It is
// safe for concurrent use.
type ProgressPrinter struct {
	mu         sync.Mutex
	out        io.Writer
	onTerminal bool
	status     string
	// statusCount counts the calls of SetStatus. printEvery applies if the output is not a terminal: a value of 5 prints only every
	// fifth status.
	statusCount, printEvery int
}

// NewProgressPrinter returns a printer that writes to the terminal. If the standard output is not a terminal, it writes to out instead, and
// prints only every nth status line, where n is printEvery.
func NewProgressPrinter(e program.CommandEnvironment, out io.Writer, printEvery int) *ProgressPrinter {
	if terminal.IsTerminal(e.Out) {
		return &ProgressPrinter{out: &terminal.SafeWriter{To: e.Out, Colours: true, Program: e.Program.Name}, onTerminal: true}
	}
	return &ProgressPrinter{out: out, printEvery: printEvery}
}

// clearLine is the escape sequence that moves the cursor to the start of the line and erases the line.
const clearLine = "\x1b[G\x1b[K"

// Println prints lines that stay on the screen, above the updating status line. It ignores write errors, because a signal ends the
// command anyway if the terminal is closed.
func (p *ProgressPrinter) Println(lines string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.onTerminal {
		fmt.Fprintln(p.out, lines)
		return
	}
	fmt.Fprint(p.out, clearLine, lines, "\n", p.status)
}

// PrintTable prints a table. It must not be called while a status line is shown.
func (p *ProgressPrinter) PrintTable(t *terminal.Table) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = t.Print(p.out)
}

// SetStatus replaces the status line. Callers should update it at a steady rate, because output to a file or pipe keeps only every nth
// status.
func (p *ProgressPrinter) SetStatus(line string) {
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
func (p *ProgressPrinter) ClearStatus() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.status != "" {
		fmt.Fprint(p.out, clearLine)
	}
	p.status = ""
}

// Close keeps the last status as a permanent line, so that later output appears below it.
func (p *ProgressPrinter) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.status != "" {
		fmt.Fprintln(p.out)
	}
	p.status, p.onTerminal = "", false
}
