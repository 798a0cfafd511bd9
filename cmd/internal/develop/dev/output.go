package dev

import (
	"fmt"
	"io"
	"sync"

	"holon/cmd/internal/process"
)

// output writes whole lines under a lock, so that the lines of dev and of several nodes do not mix.
type output struct {
	mu sync.Mutex
	// messages receives dev's own messages.
	messages io.Writer
}

func (o *output) printLine(to io.Writer, format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintf(to, format+"\n", args...)
}

// report prints one of dev's own messages.
func (o *output) report(format string, args ...any) { o.printLine(o.messages, "dev: "+format, args...) }

// prefixed returns a writer that writes whole lines, each after a prefix.
func (o *output) prefixed(to io.Writer, prefix string) *process.LineWriter {
	return &process.LineWriter{OnLine: func(line string) { o.printLine(to, "%s%s", prefix, line) }}
}
