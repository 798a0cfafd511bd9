package dev

import (
	"bytes"
	"fmt"
	"io"
	"sync"
)

// maxLine is how many bytes of an unfinished line are kept back.
const maxLine = 1 << 20

// output keeps the lines of dev and of several nodes from mixing.
type output struct {
	mu sync.Mutex
	// own gets what dev says.
	own io.Writer
}

func (o *output) write(to io.Writer, format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintf(to, format+"\n", args...)
}

func (o *output) say(format string, args ...any) { o.write(o.own, "dev: "+format, args...) }

func (o *output) prefixed(to io.Writer, prefix string) *lines {
	return &lines{output: o, to: to, prefix: prefix}
}

// lines writes whole lines, each after a prefix.
type lines struct {
	output *output
	to     io.Writer
	prefix string
	rest   []byte
}

func (l *lines) Write(b []byte) (int, error) {
	for line := range bytes.Lines(b) {
		if l.rest = append(l.rest, line...); line[len(line)-1] == '\n' || len(l.rest) > maxLine {
			l.flush()
		}
	}
	return len(b), nil
}

// flush writes what there is of a line.
func (l *lines) flush() {
	if len(l.rest) > 0 {
		l.output.write(l.to, "%s%s", l.prefix, bytes.TrimSuffix(l.rest, []byte("\n")))
		l.rest = l.rest[:0]
	}
}
