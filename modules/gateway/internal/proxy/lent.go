package proxy

import (
	"io"
	"net/http"
	"sync/atomic"
)

// lent is a request's body in the hands of a handler of this process, which may still read when nobody waits for it any more.
type lent struct {
	from io.Reader
	// broken is told, once, when the body cannot be read to its end: the gateway answers then. Before its reader knows of it,
	// stop has been called, so that the reader's answer is not the one.
	broken chan error
	stop   func()
	closed atomic.Bool
}

func (l *lent) Read(p []byte) (int, error) {
	if l.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := l.from.Read(p)
	if err != nil && err != io.EOF {
		l.stop()
		select {
		case l.broken <- err:
		default:
		}
		err = io.ErrUnexpectedEOF // as a handler on another node sees it
	}
	return n, err
}

// Close leaves the client's body open: the server sees to the rest of it, and ends a Read that waits.
func (l *lent) Close() error {
	l.closed.Store(true)
	return nil
}
