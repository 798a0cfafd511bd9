package dev

import (
	"fmt"
	"io"
	"sync"

	"holon/cmd/internal/process"
)

// output prints whole lines under a lock, so that the output of holon dev and of its nodes does not mix within a line.
type output struct {
	mu sync.Mutex
	// messages receives the status messages of holon dev itself, as opposed to the nodes' output.
	messages io.Writer
}

func (o *output) printLine(to io.Writer, format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintf(to, format+"\n", args...)
}

// report prints a status message with the prefix "dev: ".
func (o *output) report(format string, args ...any) { o.printLine(o.messages, "dev: "+format, args...) }

// prefixed returns a writer that writes whole lines, each after a prefix.
func (o *output) prefixed(to io.Writer, prefix string) *process.LineWriter {
	return &process.LineWriter{OnLine: func(line string) { o.printLine(to, "%s%s", prefix, line) }}
}
