package proxy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/balance"
)

const (
	// keptBody is the largest body, in bytes, that is kept so that it can be sent twice.
	keptBody = 64 << 10
	// keptBodies bounds all that are kept at one time, in bytes.
	keptBodies = 64 << 20
)

// sending is a request's body on its way. One that is kept can be sent twice; of another it is known whether any was taken.
type sending struct {
	from  io.ReadCloser
	kept  []byte
	keeps bool
	// unasked says that nothing has been read yet, so that a client may be waiting for 100 Continue.
	unasked bool
	// reader is the one attempt that has read from it, failed why the client's body did not come to its end.
	reader atomic.Pointer[passing]
	failed atomic.Pointer[clientError]
	// clock is the upstream's, which stands still while the client is waited for.
	clock *clock
	pool  *atomic.Int64
	// room is what the body has of the pool.
	room int64
}

// take prepares a body for the way, nil for none. It waits for one that is short, unless the route streams; of one whose
// length is not known it waits for so much.
func take(r *http.Request, pool *atomic.Int64, streams bool) (*sending, error) {
	if r.Body == nil || r.Body == http.NoBody || r.ContentLength == 0 {
		return nil, nil
	}
	s := &sending{from: r.Body, pool: pool, unasked: true}
	if streams || r.ContentLength > keptBody {
		return s, nil
	}
	s.room = r.ContentLength
	if s.room < 0 {
		s.room = keptBody
	}
	if pool.Add(s.room) > keptBodies {
		s.free()
		return s, nil
	}
	s.unasked = false
	var kept bytes.Buffer
	if r.ContentLength > 0 {
		kept.Grow(int(r.ContentLength) + bytes.MinRead)
	}
	switch _, err := io.Copy(&kept, io.LimitReader(r.Body, keptBody+1)); {
	case err != nil:
		s.free()
		return nil, &clientError{err}
	case kept.Len() > keptBody: // there is more
		s.from = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(&kept, r.Body), r.Body}
	default:
		s.keeps, s.kept = true, kept.Bytes()
	}
	return s, nil
}

// free gives the room of a body back.
func (s *sending) free() {
	if s != nil {
		s.pool.Add(-s.room)
		s.room = 0
	}
}

// lost reports whether the body cannot be sent once more.
func (s *sending) lost() bool { return !s.keeps && s.reader.Load() != nil }

// failure is why the body could not be read from the client, nil if nothing has failed.
func (s *sending) failure() error {
	if s == nil || s.failed.Load() == nil {
		return nil
	}
	return s.failed.Load()
}

// allowEarlyResponse lets the body go on arriving after the response has begun, when net/http would discard a part of it and not
// send 100 Continue any more.
func (s *sending) allowEarlyResponse(w http.ResponseWriter, r *http.Request) {
	if s == nil || s.keeps {
		return
	}
	_ = http.NewResponseController(w).EnableFullDuplex() // a writer that lacks it discards nothing
	if s.unasked && r.Header.Get("Expect") != "" && r.ProtoAtLeast(1, 1) {
		w.WriteHeader(http.StatusContinue)
	}
}

// putInto gives the body to one attempt. The transport closes what it is given; the client's own stays open. Of one that is
// kept it may take another copy, where a connection turned out to be closed.
func (s *sending) putInto(req *http.Request) {
	if !s.keeps {
		req.Body = &passing{s}
		return
	}
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(s.kept)), nil }
	req.Body, _ = req.GetBody() // it does not fail
}

// errBodyTaken ends an attempt that would send the rest of a body as if it were all.
var errBodyTaken = errors.New("an earlier attempt has sent a part of the request body")

// passing hands a body through to one attempt.
type passing struct{ *sending }

func (p *passing) Read(b []byte) (int, error) {
	if !p.reader.CompareAndSwap(nil, p) && p.reader.Load() != p {
		return 0, errBodyTaken
	}
	p.clock.pause()
	n, err := p.from.Read(b)
	p.clock.resume()
	if err != nil && err != io.EOF {
		failed := &clientError{err}
		p.failed.Store(failed)
		return n, failed
	}
	return n, err
}

func (p *passing) Close() error { return nil }

// counted tells the balancer when an answer has been read, and whether all of it came.
type counted struct {
	body  io.ReadCloser
	entry balance.Attempt
	// client ends when the client has gone, or the instance was silent for too long by the clock.
	client context.Context
	clock  *clock
	// sent is the request body, whose failure breaks the response too and is not the instance's.
	sent *sending
	// paused says that the clock stands still, as it does between two reads.
	paused bool
	broke  bool
	over   bool
}

func (c *counted) Read(p []byte) (int, error) {
	if c.paused {
		c.clock.resume()
	} else {
		c.clock.restart()
	}
	n, err := c.body.Read(p)
	c.clock.pause()
	c.paused = true
	c.broke = c.broke || err != nil && err != io.EOF
	return n, err
}

// Write is for connections that became another protocol.
func (c *counted) Write(p []byte) (int, error) {
	w, ok := c.body.(io.Writer)
	if !ok {
		return 0, errors.ErrUnsupported
	}
	return w.Write(p)
}

func (c *counted) Close() error {
	if !c.over {
		c.over = true
		switch {
		case c.clock.lasts >= balance.HangThreshold && errors.Is(context.Cause(c.client), errLate):
			c.entry.Done(balance.Failed)
		case errors.Is(context.Cause(c.client), errLate):
			c.entry.Done(balance.Late)
		case c.client.Err() != nil, c.sent.failure() != nil:
			c.entry.Done(balance.Unknown)
		case c.broke:
			c.entry.Done(balance.Broken)
		default:
			c.entry.Done(balance.Worked)
		}
	}
	return c.body.Close()
}

// errLate says that an upstream was silent for longer than the route lets it be.
var errLate = errors.New("the service was silent for too long")

// clock measures the silence of an upstream alone, until its answer begins and within it: it stands still while the client is
// waited for, which has a time of its own, and begins anew with each piece that came or went.
type clock struct {
	lasts time.Duration
	late  context.CancelCauseFunc
	began time.Time
	// since is when the upstream got its turn, counted from began. The timer looks at it when it fires, so that a piece costs next
	// to nothing.
	since atomic.Int64
	// paused is in how many directions the client is waited for: the request body and the response may flow at once.
	paused atomic.Int32

	mu    sync.Mutex
	timer *time.Timer
	ended bool
}

func newClock(lasts time.Duration, late context.CancelCauseFunc) *clock {
	c := &clock{lasts: lasts, late: late, began: time.Now()}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer = time.AfterFunc(lasts, c.look)
	return c
}

// look ends the request, or comes back when its time may be over.
func (c *clock) look() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return
	}
	left := c.lasts
	if c.paused.Load() == 0 {
		left -= time.Since(c.began) - time.Duration(c.since.Load())
	}
	if left > 0 {
		c.timer.Reset(left)
		return
	}
	c.late(errLate)
}

// pause stops it while the client is waited for, until resume.
func (c *clock) pause() { c.paused.Add(1) }

// resume ends one pause.
func (c *clock) resume() {
	c.restart()
	c.paused.Add(-1)
}

// restart gives the upstream its whole time again.
func (c *clock) restart() { c.since.Store(int64(time.Since(c.began))) }

// stop ends it.
func (c *clock) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	c.timer.Stop()
}
