package wire

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/status"
	"holon/transport/trust"
)

// DialParams are what a connection needs. Expect names the process that should answer; empty fields take any.
type DialParams struct {
	Addr   string
	Expect Expect
	// Hello is what this node tells of itself.
	Hello func() Hello
	// Check decides whether the peer suits; nil takes any.
	Check func(Hello) error
	// Dial connects, by a trust.Door where the other side has to prove itself.
	Dial    func(ctx context.Context, network, addr string) (net.Conn, error)
	Limits  Limits
	Log     *slog.Logger
	Metrics *Metrics
}

func (p DialParams) validate() error {
	if p.Hello == nil || p.Dial == nil || p.Log == nil || p.Metrics == nil {
		return errors.New("a connection needs Hello, Dial, Log and Metrics")
	}
	return p.Limits.Validate()
}

// Expect is a process by its node and boot.
type Expect struct{ Node, Boot string }

// Conn is a connection on which this node makes calls. It is safe for use by many goroutines.
type Conn struct {
	*link
	peer  Hello
	name  string // of the peer, for errors
	log   *slog.Logger
	going atomic.Bool
	calls callTable

	waiters sync.Pool
	reading sync.WaitGroup
}

// Dial connects and shakes hands. Its errors are *NotSentError.
func Dial(ctx context.Context, p DialParams) (*Conn, error) {
	if err := p.validate(); err != nil {
		return nil, &NotSentError{Peer: p.Addr, Why: WhyDial, Err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, p.Limits.Handshake)
	defer cancel()
	nc, err := p.Dial(ctx, "tcp", p.Addr)
	if err != nil {
		return nil, &NotSentError{Peer: p.Addr, Why: WhyDial, Err: err}
	}
	c := &Conn{link: newLink(nc, p.Limits, p.Metrics), log: p.Log}
	c.waiters.New = func() any { return &waiter{done: make(chan struct{}, 1)} }
	c.calls = callTable{byID: make(map[uint64]*waiter), nodeCount: &p.Metrics.calling}
	if why, err := c.greet(ctx, p); err != nil {
		nc.Close() //nolint:errcheck // the first error is the one to tell
		return nil, &NotSentError{Peer: p.Addr, Why: why, Err: err}
	}
	c.name = c.peer.String() + "@" + p.Addr
	p.Metrics.dialed.Add(1)
	c.start()
	c.reading.Go(c.read)
	return c, nil
}

// Peer returns what the other side told of itself.
func (c *Conn) Peer() Hello { return c.peer }

// Proved returns what is proved of the other side, nil where nobody asks for proof.
func (c *Conn) Proved() *trust.Peer { return trust.PeerOf(c.nc) }

// InFlight returns how many calls wait for an answer.
func (c *Conn) InFlight() int { return int(c.calls.count.Load()) }

// Going reports whether the peer has said that it goes away: new calls fail at once.
func (c *Conn) Going() bool { return c.going.Load() }

// Done is closed when the connection has ended, for whatever reason.
func (c *Conn) Done() <-chan struct{} { return c.gone }

// Err returns why the connection has ended, nil before.
func (c *Conn) Err() error {
	select {
	case <-c.gone:
		return c.cause
	default:
		return nil
	}
}

// Close ends the connection; calls in flight are lost. It returns when nothing of the connection runs any more.
func (c *Conn) Close() error {
	c.fail(errClosed)
	c.reading.Wait()
	return nil
}

// Call asks and waits for the answer, which decode reads; body is valid only until decode returns. Its error is what
// decode returns, a *status.Error (the owner's answer, or the end of ctx), *NotSentError or *LostError.
func (c *Conn) Call(ctx context.Context, r *Request, decode func(body []byte) error) error {
	if err := ctx.Err(); err != nil {
		return status.From(err)
	}
	w := c.waiters.Get().(*waiter)
	w.repeatable = r.Repeatable
	id, err := c.send(ctx, r, w)
	if err != nil {
		c.done(w)
		return err
	}
	select {
	case <-w.done:
	case <-ctx.Done():
		if c.calls.take(id) != nil {
			c.out.post(kindCancel, id, nil)
			c.done(w)
			return status.From(ctx.Err())
		}
		<-w.done // the answer has just come
	}
	if r.Measured {
		r.Report = w.report
	}
	if err = w.err; err == nil {
		err = decode(w.body)
	}
	c.done(w)
	return err
}

// send writes the call or queues it. After an error the waiter is the caller's; without one it is in the table, or
// already answered.
func (c *Conn) send(ctx context.Context, r *Request, w *waiter) (id uint64, err error) {
	left := unlimited
	if deadline, ok := ctx.Deadline(); ok {
		left = max(time.Until(deadline), 0)
	}
	// The header is written behind room for its own length, which then fits in front of it.
	w.head = appendHeader(append(w.head[:0], make([]byte, binary.MaxVarintLen32)...), r, left)
	header := len(w.head) - binary.MaxVarintLen32
	from := binary.MaxVarintLen32 - varintLen(uint64(header))
	binary.PutUvarint(w.head[from:], uint64(header))
	head := w.head[from:]
	if header > maxHeader || len(head)+len(r.Body) > MaxMessage {
		return 0, status.New(status.TooLarge, "message_too_large", "a call of %d bytes, at most %d may be sent", len(head)+len(r.Body), MaxMessage)
	}
	if len(head)+len(r.Body) > maxPayload {
		return c.sendLarge(ctx, head, r.Body, w)
	}
	if err := c.lock(ctx, c.limits.Pending); err != nil {
		return 0, err
	}
	id, err = c.register(w)
	if err != nil {
		c.out.unlock(true)
		return 0, err
	}
	w.begin = c.out.position()
	b := appendHead(c.out.pending, kindCall, id, len(head)+len(r.Body))
	c.out.pending = append(append(b, head...), r.Body...)
	c.out.unlock(true)
	return id, nil
}

// sendLarge writes a call in chunks and lets others in between.
func (c *Conn) sendLarge(ctx context.Context, head, body []byte, w *waiter) (id uint64, err error) {
	select {
	case c.out.large <- struct{}{}:
		defer func() { <-c.out.large }()
	case <-ctx.Done():
		return 0, status.From(ctx.Err())
	case <-c.gone:
		return 0, c.notSent(WhyDown, c.cause)
	}
	var p pieces
	for ended := false; !ended; {
		if err := c.lock(ctx, largeRoom); err != nil {
			return c.giveUp(id, err)
		}
		switch {
		case id == 0:
			if id, err = c.register(w); err != nil {
				c.out.unlock(false)
				return 0, err
			}
			w.begin = math.MaxUint64 // nothing runs before the last piece
			p = newPieces(id, head, body)
		case !c.calls.has(id):
			// Answered before it was sent: refused. The cancel ends the message; the answer is there.
			c.out.unlock(false)
			c.out.post(kindCancel, id, nil)
			return id, nil
		}
		position := c.out.position()
		c.out.pending, ended = p.append(c.out.pending, kindCall)
		if ended {
			w.begin = position
		}
		c.out.unlock(false)
	}
	return id, nil
}

// giveUp ends a message in the middle, unless its answer has come.
func (c *Conn) giveUp(id uint64, err error) (uint64, error) {
	if id == 0 {
		return 0, err
	}
	c.out.post(kindCancel, id, nil)
	if c.calls.take(id) == nil {
		return id, nil
	}
	return 0, err
}

// lock locks the writer when it has room.
func (c *Conn) lock(ctx context.Context, most int) error {
	ok, dead := c.out.lock(ctx.Done(), most)
	switch {
	case ok:
		return nil
	case dead != nil:
		return c.notSent(WhyDown, dead)
	default:
		return status.From(ctx.Err())
	}
}

var errFull = errors.New("too many calls are open on this connection")

// register gives the call its id and a place in the table. The caller holds the writer's lock.
func (c *Conn) register(w *waiter) (id uint64, err error) {
	if c.going.Load() {
		return 0, c.notSent(WhyGoing, errGoing)
	}
	if id = c.calls.add(w, c.limits.Calls); id == 0 {
		c.metrics.refuse(reasonCalls)
		return 0, c.notSent(WhyFull, errFull)
	}
	return id, nil
}

func (c *Conn) notSent(why string, err error) error {
	return &NotSentError{Peer: c.name, Why: why, Err: err}
}

// done gives a waiter back that nobody else has.
func (c *Conn) done(w *waiter) {
	w.body, w.head, w.err, w.report = recycled(w.body), recycled(w.head), nil, nil
	c.waiters.Put(w)
}

// suspectFor is how long a suspected peer has to answer a ping.
const suspectFor = time.Second

var errSuspected = errors.New("the node is said to be gone, and does not answer a ping")

// Suspect is for a peer that is said to be gone. It pings the peer and waits a second. If nothing comes, the Repeatable calls in flight end
// with a *LostError. Other calls keep waiting: the peer may only be suspended, and nobody else can answer them. Suspect returns false
// as soon as the connection ends or stop is closed.
func (c *Conn) Suspect(stop <-chan struct{}) bool {
	heard := c.heard.Load()
	c.out.post(kindPing, 0, nil)
	select {
	case <-time.After(suspectFor):
	case <-c.gone:
		return false
	case <-stop:
		return false
	}
	if c.heard.Load() != heard {
		return true
	}
	for id, w := range c.calls.takeAll(func(_ uint64, w *waiter) bool { return w.repeatable }) {
		w.answer(&LostError{Peer: c.name, Err: errSuspected})
		c.out.post(kindCancel, id, nil)
	}
	return true
}
