package recheck

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync"
)

// maxRecordedBytes limits how much of a body is kept for rechecks.
const maxRecordedBytes = 1 << 20

var errBodyNotKept = errors.New("the request is a recheck, which has only the part of the body that the middleware has read before, up to 1 MiB")

// recordedBody keeps what the middleware reads of a request's body, because the tenant may be in a form or a signed message. Most
// middleware reads nothing. A nil recordedBody stands for a request without a body.
type recordedBody struct {
	io.ReadCloser

	mu       sync.Mutex
	recorded []byte
	// isWhole is true if recorded is the whole body.
	isWhole   bool
	isStopped bool
}

func (b *recordedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.recorded)+n > maxRecordedBytes {
		b.isStopped = true
	}
	if !b.isStopped {
		b.recorded = append(b.recorded, p[:n]...)
		b.isWhole = errors.Is(err, io.EOF)
	}
	return n, err
}

// stopRecording is called when the request reaches the handler.
func (b *recordedBody) stopRecording() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isStopped = true
}

// replay returns the body for a copy of the request. A part of a body ends with an error, so that it cannot pass for the whole.
func (b *recordedBody) replay() io.ReadCloser {
	if b == nil {
		return http.NoBody
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isWhole {
		return io.NopCloser(bytes.NewReader(b.recorded))
	}
	return io.NopCloser(io.MultiReader(bytes.NewReader(b.recorded), missingRest{}))
}

type missingRest struct{}

func (missingRest) Read([]byte) (int, error) { return 0, errBodyNotKept }
