package dev

import (
	"fmt"
	"io"
	"sync"

	"holon/cmd/internal/process"
)

// linePrinter prints whole lines under a lock, so that the output of holon dev and of its nodes does not mix within a line.
type linePrinter struct {
	mu sync.Mutex
	// messages receives the status messages of holon dev itself, as opposed to the nodes' output.
	messages io.Writer
}

func (o *linePrinter) printLine(to io.Writer, format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintf(to, format+"\n", args...)
}

// printStatus prints a status message with the prefix "dev: ".
func (o *linePrinter) printStatus(format string, args ...any) {
	o.printLine(o.messages, "dev: "+format, args...)
}

// writerWithPrefix returns a writer that writes whole lines, each after a prefix.
func (o *linePrinter) writerWithPrefix(to io.Writer, prefix string) *process.LineWriter {
	return &process.LineWriter{OnLine: func(line string) { o.printLine(to, "%s%s", prefix, line) }}
}
