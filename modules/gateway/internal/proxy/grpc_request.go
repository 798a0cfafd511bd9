package proxy

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/http/grpcwire"
)

const (
	// initialReplayBuffer is the initial size, in bytes, of a replayableBody's buffer. Most calls send less.
	initialReplayBuffer = 512
	// maxBufferForNode is more than net/http can take of a request that another node does not read. So a call that a node refuses can
	// always go to the next.
	maxBufferForNode = 1 << 20
)

// replayableBody is the request body of a call. It passes each chunk on as it arrives, and keeps the first bytes for a retry.
//
// A separate goroutine reads from the client, so that a Read by net/http can be interrupted. net/http cannot end a failed attempt
// while its Read is blocked, and a client may be idle for hours.
type replayableBody struct {
	source  io.ReadCloser
	filling sync.WaitGroup
	isHTTP1 bool
	// maxMessage limits each message, in bytes. It is 0 if there is no limit.
	maxMessage int64
	// maxBuffer is how many bytes are kept for a retry.
	maxBuffer int
	// cancel ends the call if the body breaks off or is too large. A method must not appear to have received it whole.
	cancel context.CancelCauseFunc

	mu      sync.Mutex
	changed sync.Cond
	// buffer holds the gRPC request's bytes from the client. buffer[sent:] has not been sent to the current upstream instance yet.
	// Only readFromClient moves or overwrites bytes.
	buffer []byte
	sent   int
	// replayable is true while the body can be sent again: the buffer still has the first byte, and no response has been accepted.
	replayable bool
	// err is the error that ended the reading of the client's body. It is io.EOF if the body ended normally, and endedAt is then the
	// time of that end.
	err      error
	endedAt  time.Time
	messages grpcwire.Counter
	current  *replayableBodyReader
}

// newReplayableBody starts to read the body of r. The caller must call close.
func newReplayableBody(w http.ResponseWriter, r *http.Request, route *routes.CompiledRoute, cancel context.CancelCauseFunc) *replayableBody {
	b := &replayableBody{source: r.Body, isHTTP1: r.ProtoMajor == 1, maxBuffer: maxBufferedBody, cancel: cancel, replayable: true}
	b.changed.L = &b.mu
	if route.ToHandler {
		b.maxBuffer = maxBufferForNode
	}
	if grpcwire.ProtocolOf(r.Header) != grpcwire.Unframed {
		b.maxMessage = route.BodyLimit()
	}
	if r.ContentLength == 0 {
		b.err = b.accept(nil, io.EOF)
		return b
	}
	_ = http.NewResponseController(w).EnableFullDuplex() // a writer without this feature discards nothing
	b.filling.Go(b.readFromClient)
	return b
}

// readFromClient reads the client's body into the buffer until the body ends or is closed.
func (b *replayableBody) readFromClient() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.err == nil {
		if !b.ensureSpace() {
			b.changed.Wait()
			continue
		}
		free := b.buffer[len(b.buffer):cap(b.buffer)]
		b.mu.Unlock()
		n, err := b.source.Read(free)
		b.mu.Lock()
		if b.err == nil {
			b.err = b.accept(free[:n], err)
		}
		b.changed.Broadcast()
	}
}

// accept adds the bytes of one read to the buffer, and returns the error that ends the body, if any. The caller holds mu.
func (b *replayableBody) accept(read []byte, err error) error {
	b.messages.Consume(read)
	if b.maxMessage > 0 && b.messages.Largest > b.maxMessage {
		err = &http.MaxBytesError{Limit: b.maxMessage}
	}
	if err == io.EOF { //nolint:errorlint // an error that wraps io.EOF is a broken upload
		b.endedAt = time.Now()
	} else if err != nil {
		b.cancel(&clientError{err})
		return &clientError{err}
	}
	b.buffer = b.buffer[:len(b.buffer)+len(read)]
	return err
}

// ensureSpace grows or reuses the buffer if it is full. It returns false if the buffer has its maximum size and the current attempt
// has not read all of it. The caller holds mu.
func (b *replayableBody) ensureSpace() bool {
	size := cap(b.buffer)
	restOfMessage := int(min(b.messages.PayloadLeft, maxBufferedBody)) // only a hint, because the client may never send it
	switch {
	case len(b.buffer) < size:
	case b.sent == size && size > 0 && (!b.replayable || size >= b.maxBuffer):
		b.buffer, b.sent, b.replayable = b.buffer[:0], 0, false
		if restOfMessage > size && size < maxBufferedBody {
			b.buffer = make([]byte, 0, maxBufferedBody)
		}
	case size < b.maxBuffer:
		wanted := max(4*size, initialReplayBuffer, size+restOfMessage+1)
		b.buffer = append(make([]byte, 0, min(wanted, b.maxBuffer)), b.buffer...)
	default:
		return false
	}
	return true
}

// readerFromStart returns a reader that starts again at the body's first byte, and closes the previous reader. It returns nil if the
// body can no longer be sent again.
func (b *replayableBody) readerFromStart() io.ReadCloser {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.replayable {
		return nil
	}
	if !b.endedAt.IsZero() && len(b.buffer) == 0 {
		return http.NoBody
	}
	b.current, b.sent = &replayableBodyReader{b}, 0
	b.changed.Broadcast()
	return b.current
}

// disableReplay declares that the call will not be retried, so that bytes which have been sent can be overwritten in the buffer.
func (b *replayableBody) disableReplay() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.replayable = false
}

// isConsumed reports whether the body can no longer be replayed.
func (b *replayableBody) isConsumed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.replayable
}

// progress returns the number of messages that the client has sent, and the time when it ended its request, or zero.
func (b *replayableBody) progress() (messages int, endedAt time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.messages.Complete, b.endedAt
}

// closeConnIfUnread makes a response by HTTP/1.1 end its connection if the body is still arriving. close may then interrupt a read, which
// leaves the connection unusable.
func (b *replayableBody) closeConnIfUnread(response http.Header) {
	if _, endedAt := b.progress(); b.isHTTP1 && endedAt.IsZero() {
		response.Set("Connection", "close")
	}
}

// close stops reading from the client, and waits for the reading goroutine.
func (b *replayableBody) close(w http.ResponseWriter) {
	b.mu.Lock()
	open := b.err == nil
	if open {
		b.err = http.ErrBodyReadAfterClose
	}
	b.changed.Broadcast()
	b.mu.Unlock()
	if open {
		// Interrupt a blocked Read of the client's body, both by setting a read deadline and by closing the body. With HTTP/2 either is
		// enough, but a middleware may have disabled one of the two.
		_ = http.NewResponseController(w).SetReadDeadline(time.Now())
		_ = b.source.Close()
	}
	b.filling.Wait()
}

// replayableBodyReader reads the buffered request body of a gRPC call, for one attempt to send the call upstream.
type replayableBodyReader struct{ *replayableBody }

// Read returns the next bytes of the request. It returns io.EOF together with the last bytes if it can, which saves an empty HTTP/2
// frame.
func (r *replayableBodyReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.current == r && r.sent == len(r.buffer) && r.err == nil {
		r.changed.Wait()
	}
	if r.current != r {
		return 0, http.ErrBodyReadAfterClose
	}
	n := copy(p, r.buffer[r.sent:])
	if r.sent += n; r.sent < len(r.buffer) {
		return n, nil
	}
	r.changed.Broadcast()
	return n, r.err
}

// Close interrupts a blocked Read. It leaves the client's body open.
func (r *replayableBodyReader) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == r {
		r.current = nil
		r.changed.Broadcast()
	}
	return nil
}
