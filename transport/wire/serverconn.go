package wire

import (
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/status"
	"holon/transport/trust"
)

// peer is a node that calls, as the server sees it.
type peer struct {
	*link
	exec  *executor
	hello Hello
	since time.Time
	names *names
	// who is what is proved of it.
	who  *trust.Peer
	open atomic.Int64
	// closing is set when all is answered and the peer should close.
	closing atomic.Bool
	// tasks are the calls being worked on.
	tasks sync.WaitGroup

	// mu guards what follows. The writer's lock is never taken under it.
	mu    sync.Mutex
	calls map[uint64]*task
	// highest is the last call of which a frame was read; last is that of the go-away.
	highest, last uint64
	going, acked  bool
	// arriving counts the calls of which not all has come.
	arriving int
}

// read takes frames until one breaks the rules or the connection ends.
func (p *peer) read() {
	arriving := make(partials)
	var err error
	for err == nil {
		var f frame
		if f, err = p.in.next(); err == nil {
			err = p.receive(f, arriving)
		}
	}
	if p.closing.Load() {
		err = errClosed
	}
	p.fail(err)
	for _, m := range arriving {
		p.release(m)
	}
}

// receive takes one frame. An error ends the connection.
func (p *peer) receive(f frame, arriving partials) error {
	switch f.kind {
	case kindCall:
		return p.call(f, arriving)
	case kindChunk:
		return p.chunk(f, arriving)
	case kindCancel:
		p.canceled(f.id, arriving)
	case kindGoneAck:
		return p.acknowledged(f.id)
	case kindPing:
		p.out.post(kindPong, f.id, nil)
	case kindPong:
	default:
		return malformed("a frame of kind %d from a dialer", f.kind)
	}
	return nil
}

// call takes the last frame of a call, which is mostly the only one, and lets it run.
func (p *peer) call(f frame, arriving partials) error {
	m := arriving[f.id]
	if m != nil {
		if err := arriving.end(f.id, m, f.payload); err != nil {
			p.release(m)
			return err
		}
		defer p.arrived() // after the call is in the table: in between the connection would look idle
		if !m.wanted {
			return nil
		}
		return p.begin(f.id, m.body, true, m.began)
	}
	drop, err := p.admit(f.id, false)
	if err != nil || drop || !p.room(f.id, len(f.payload)) {
		return err
	}
	return p.begin(f.id, f.payload, false, time.Now())
}

// chunk takes a piece of a call.
func (p *peer) chunk(f frame, arriving partials) error {
	total, piece, err := parseChunk(f.payload)
	if err != nil {
		return err
	}
	m := arriving[f.id]
	if m == nil {
		drop, err := p.admit(f.id, true)
		if err != nil || drop {
			return err
		}
		wanted := p.room(f.id, total)
		if m, err = arriving.begin(f.id, total, wanted, time.Now()); err != nil {
			if wanted {
				p.exec.held.Add(-int64(total))
			}
			return err
		}
	}
	return m.add(total, piece)
}

// admit weighs the first frame of a call: its id must be new, and a call after the go-away is dropped, as the dialer
// knows.
func (p *peer) admit(id uint64, chunked bool) (drop bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.going && id > p.last {
		return true, nil
	}
	if id <= p.highest {
		return false, malformed("call %d after call %d", id, p.highest)
	}
	p.highest = id
	if chunked {
		p.arriving++
	}
	return false, nil
}

// room takes the memory a call needs, or refuses the call.
func (p *peer) room(id uint64, size int) bool {
	if int(p.open.Load()) >= p.limits.Calls {
		p.refuseCall(id, reasonCalls, "too many calls are open on this connection")
		return false
	}
	if p.exec.held.Add(int64(size)) > p.limits.Held {
		p.exec.held.Add(-int64(size))
		p.refuseCall(id, reasonMemory, "too many large calls are being worked on")
		return false
	}
	return true
}

// refuseCall answers a call that was not begun.
func (p *peer) refuseCall(id uint64, reason, message string) {
	p.metrics.refuse(reason)
	e := status.New(status.Unavailable, "peer_busy", "%s", message).With(status.DetailRetryAfter, "1")
	p.out.post(kindError, id, appendFailure(nil, e, true))
}

// errLate answers a call whose time was over when it came: it is not run, since nobody waits for it.
var errLate = status.New(status.DeadlineExceeded, "", "the deadline passed before the call arrived")

// begin hands a complete call to a worker. The message is the task's own if own says so, else the reader's.
func (p *peer) begin(id uint64, message []byte, own bool, arrived time.Time) error {
	size := int64(len(message))
	t := p.exec.taskPool.Get().(*task)
	header, body, err := cutHeader(message)
	var left time.Duration
	if err == nil {
		left, err = parseHeader(header, &t.request, p.names)
	}
	if err != nil || left == 0 {
		p.exec.held.Add(-size)
		p.exec.recycle(t)
		if err == nil {
			p.out.post(kindError, id, appendFailure(nil, errLate, false))
		}
		return err
	}
	if own {
		t.body = message
	} else {
		t.body = append(t.body[:0], body...)
		body = t.body
	}
	t.request.Body, t.request.Peer = body, p.who
	t.p, t.id, t.held, t.ctx = p, id, size, new(callContext)
	if left != unlimited {
		t.ctx.deadline = arrived.Add(left)
	}
	p.open.Add(1)
	p.exec.inFlight.Add(1)
	p.metrics.serving.Add(1)
	p.tasks.Add(1)
	p.mu.Lock()
	p.calls[id] = t
	p.mu.Unlock()
	p.exec.run(t)
	return nil
}

// release gives back what an unfinished call has taken.
func (p *peer) release(m *partial) {
	if m.wanted {
		m.wanted = false
		p.exec.held.Add(-int64(m.total))
	}
}

// arrived notes that nothing more of a call in chunks comes.
func (p *peer) arrived() {
	p.mu.Lock()
	p.arriving--
	p.unlockAndCloseIfDrained()
}

// canceled ends a call whose caller has left.
func (p *peer) canceled(id uint64, arriving partials) {
	if m := arriving[id]; m != nil {
		delete(arriving, id)
		p.release(m)
		p.arrived()
	}
	p.mu.Lock()
	t := p.calls[id]
	if t != nil {
		t.leave()
	}
	p.mu.Unlock()
}

// stopCalls ends the contexts of all calls: nobody waits for the answers.
func (p *peer) stopCalls() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.calls {
		t.leave()
	}
}

// goAway asks the peer to send no more calls and names the last that is taken.
func (p *peer) goAway() { p.leaveAfter(0) }

// leaveAfter is goAway that takes the calls up to an id too, as far as they come before the acknowledgement.
func (p *peer) leaveAfter(id uint64) {
	p.mu.Lock()
	if p.going {
		p.mu.Unlock()
		return
	}
	p.going, p.last = true, max(p.highest, id)
	last := p.last
	p.mu.Unlock()
	p.out.post(kindGoAway, last, nil)
}

// acknowledged notes that the peer begins no more calls.
func (p *peer) acknowledged(id uint64) error {
	p.mu.Lock()
	if !p.going || id != p.last {
		p.mu.Unlock()
		return malformed("an acknowledgement of what was not said")
	}
	p.acked = true
	p.unlockAndCloseIfDrained()
	return nil
}

// unlockAndCloseIfDrained unlocks mu. If the peer has acknowledged the go-away and no call is left, it also closes the connection
// for writing, after the last response.
func (p *peer) unlockAndCloseIfDrained() {
	drained := p.going && p.acked && len(p.calls) == 0 && p.arriving == 0
	p.mu.Unlock()
	if drained {
		p.closing.Store(true)
		p.out.end()
	}
}
