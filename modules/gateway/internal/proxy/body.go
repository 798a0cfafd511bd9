package proxy

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
)

const (
	// keptBody is the largest body, in bytes, that is kept so that it can be sent twice.
	keptBody = 64 << 10
	// keptBodies bounds all that are kept at one time, in bytes.
	keptBodies = 64 << 20
)

// clientError is what went wrong with what the client sends.
type clientError struct{ error }

func (e *clientError) Unwrap() error { return e.error }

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
