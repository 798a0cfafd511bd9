package process

import "bytes"

// maxPendingBytes limits the unfinished line that a LineWriter buffers. A longer line is passed on in parts.
const maxPendingBytes = 1 << 20

// LineWriter splits the output of a child into lines. It is not safe for concurrent use.
type LineWriter struct {
	// OnLine receives each line, without its newline.
	OnLine  func(line string)
	pending []byte
}

// Write passes each finished line to OnLine, and buffers the rest. It never fails.
func (w *LineWriter) Write(b []byte) (int, error) {
	for line := range bytes.Lines(b) {
		if w.pending = append(w.pending, line...); line[len(line)-1] == '\n' || len(w.pending) > maxPendingBytes {
			w.Flush()
		}
	}
	return len(b), nil
}

// Flush passes an unfinished line to OnLine.
func (w *LineWriter) Flush() {
	if len(w.pending) > 0 {
		w.OnLine(string(bytes.TrimSuffix(w.pending, []byte("\n"))))
		w.pending = w.pending[:0]
	}
}
