package proxy

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"holon/transport/balance"
	"holon/transport/web"
)

// reviewEvery is the time between two reviews of a call that goes on. Most calls end before the first.
const reviewEvery = time.Second

// lifetime watches a gRPC call, which may be a stream that lasts for days. It frees what only short calls may hold, and ends the call
// between two messages: after a part of one, clients report an internal error in the place of the status.
type lifetime struct {
	client context.Context
	body   *replay
	// timeout is the route's.
	timeout time.Duration
	cancel  context.CancelCauseFunc

	mu    sync.Mutex
	timer *time.Timer
	ended bool
	// done frees the call's place in the concurrency limit; it is nil afterwards.
	done func(httpStatus int)
	// entry is the instance that has responded, until it has been told that it works.
	entry     balance.Attempt
	responses messageCounter
	// streamed says that the call looked like a stream at the last review.
	streamed bool
	// leaving is when the gateway began to stop, zero while it has not. Unwatch is nil before the first review.
	leaving time.Time
	unwatch func() bool
	// stopping is why the call ends after the current message.
	stopping error
}

func (l *lifetime) start(client context.Context, body *replay, timeout time.Duration, cancel context.CancelCauseFunc, done func(int)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.client, l.body, l.timeout, l.cancel, l.done = client, body, timeout, cancel, done
	l.timer = time.AfterFunc(reviewEvery, l.review)
}

func (l *lifetime) review() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return
	}
	if l.stopping != nil {
		l.cancel(l.stopping) // the message has had its time
		return
	}
	if l.unwatch == nil {
		l.unwatch = web.OnLeaving(l.client, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.leaving = time.Now()
		})
	}
	_, ended := l.body.state()
	streams := ended.IsZero() || l.responses.complete > 0
	if streams || time.Since(ended) > l.timeout+reviewEvery {
		l.free(0)
	}
	if l.streamed && streams && l.entry.Entry != nil {
		l.entry.Works() // its end may be hours away
		l.entry = balance.Attempt{}
	}
	// A unary call gets the time that a request would. It looks like a stream for a moment, before its trailers.
	if !l.leaving.IsZero() && (l.streamed && streams || time.Since(l.leaving) >= l.timeout) {
		l.stopLocked(errLeaving)
	}
	l.streamed = streams
	l.timer.Reset(reviewEvery)
}

// responded notes that the response has begun.
func (l *lifetime) responded(e balance.Attempt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entry = e
}

// pass returns how many of the next bytes of the response go to the client, and why the call ends behind them, if it does.
func (l *lifetime) pass(p []byte) (n int, stopped error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n = l.responses.advance(p, l.stopping != nil)
	if l.stopping != nil && l.responses.between() {
		l.cancel(l.stopping)
		return n, l.stopping
	}
	return n, nil
}

// messages returns how many the service has sent.
func (l *lifetime) messages() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.responses.complete
}

// waited returns for how long before the deadline the service has owed its first message: 0 while the client may still send, and after
// that message.
func (l *lifetime) waited(deadline time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ended := l.body.state()
	if ended.IsZero() || l.responses.complete > 0 {
		return 0
	}
	return min(time.Since(ended), deadline.Sub(ended))
}

// stop ends the call after the current message, or at the next review.
func (l *lifetime) stop(why error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopLocked(why)
}

func (l *lifetime) stopLocked(why error) {
	if l.stopping = why; l.responses.between() {
		l.cancel(why)
	}
}

// leave frees the call's place in the concurrency limit. Status 0 says nothing about the service.
func (l *lifetime) leave(httpStatus int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.free(httpStatus)
}

func (l *lifetime) free(httpStatus int) {
	if l.done != nil {
		l.done(httpStatus)
		l.done = nil
	}
}

func (l *lifetime) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	l.timer.Stop()
	l.free(0)
	if l.unwatch != nil {
		l.unwatch()
	}
}

// firstBuffer is the size, in bytes, with which the buffer of a replay starts. Most calls send less.
const firstBuffer = 512

// replay is the request body of a gRPC call. It passes each piece on as it arrives, and keeps up to keptBody bytes for another attempt.
// A goroutine of its own reads from the client: net/http ends an attempt only when its Read has returned, and a client may be idle for hours.
type replay struct {
	from    io.ReadCloser
	filling sync.WaitGroup

	mu      sync.Mutex
	changed sync.Cond
	// buffer[sent:] is what the current attempt has not read. Only fill moves the bytes.
	buffer []byte
	sent   int
	// whole says that the buffer still starts with the first byte, and that another attempt may be made.
	whole bool
	// err is io.EOF at the end of the body, and ended is when that came.
	err      error
	ended    time.Time
	messages messageCounter
	current  *replayReader
}

func newReplay(from io.ReadCloser) *replay {
	b := &replay{from: from, whole: true}
	b.changed.L = &b.mu
	b.filling.Go(b.fill)
	return b
}

func (b *replay) fill() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.err == nil {
		if !b.makeRoom() {
			b.changed.Wait()
			continue
		}
		room := b.buffer[len(b.buffer):cap(b.buffer)]
		b.mu.Unlock()
		n, err := b.from.Read(room)
		b.mu.Lock()
		b.buffer = b.buffer[:len(b.buffer)+n]
		b.messages.advance(room[:n], false)
		if err == io.EOF {
			b.ended = time.Now()
		} else if err != nil {
			err = &clientError{err}
		}
		if b.err == nil {
			b.err = err
		}
		b.changed.Broadcast()
	}
}

// makeRoom reports false while the buffer is full of what the service has not taken.
func (b *replay) makeRoom() bool {
	switch size := cap(b.buffer); {
	case len(b.buffer) < size:
	case b.sent == size && size > 0 && (!b.whole || size >= keptBody):
		b.buffer, b.sent, b.whole = b.buffer[:0], 0, false
		if b.messages.left > int64(size) && size < keptBody {
			b.buffer = make([]byte, 0, keptBody)
		}
	case size < keptBody:
		b.buffer = append(make([]byte, 0, min(max(4*size, firstBuffer, size+int(min(b.messages.left, keptBody))+1), keptBody)), b.buffer...)
	default:
		return false
	}
	return true
}

// attempt returns the body from its first byte, and ends the attempt before. It returns nil if that is no longer possible.
func (b *replay) attempt() io.ReadCloser {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.whole {
		return nil
	}
	b.current, b.sent = &replayReader{b}, 0
	b.changed.Broadcast()
	return b.current
}

// commit says that there will be no other attempt.
func (b *replay) commit() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.whole = false
}

// lost reports whether the body cannot be sent once more.
func (b *replay) lost() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.whole
}

// state returns how many messages the client has sent, and when it ended the request: zero if it has not.
func (b *replay) state() (messages int, ended time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.messages.complete, b.ended
}

// close returns when the client's body is not read any more.
func (b *replay) close(w http.ResponseWriter) {
	b.mu.Lock()
	open := b.err == nil
	if open {
		b.err = http.ErrBodyReadAfterClose
	}
	b.changed.Broadcast()
	b.mu.Unlock()
	if open {
		// Each ends the Read that waits. A middleware may have hidden one of them.
		_ = b.from.Close()
		_ = http.NewResponseController(w).SetReadDeadline(time.Now())
	}
	b.filling.Wait()
}

// replayReader is the body of one attempt.
type replayReader struct{ *replay }

// Read returns io.EOF together with the last bytes if it can, which saves a frame.
func (r *replayReader) Read(p []byte) (int, error) {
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

// Close ends a Read that waits.
func (r *replayReader) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == r {
		r.current = nil
		r.changed.Broadcast()
	}
	return nil
}
