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
	peer      Hello
	name      string // of the peer, for errors
	log       *slog.Logger
	goingAway atomic.Bool
	calls     callTable

	callPool     sync.Pool
	readLoopDone sync.WaitGroup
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
	c.callPool.New = func() any { return &pendingCall{done: make(chan struct{}, 1)} }
	c.calls = callTable{byID: make(map[uint64]*pendingCall), nodeCount: &p.Metrics.outgoingCalls}
	if why, err := c.handshake(ctx, p); err != nil {
		nc.Close() //nolint:errcheck // the first error is the one to tell
		return nil, &NotSentError{Peer: p.Addr, Why: why, Err: err}
	}
	c.name = c.peer.String() + "@" + p.Addr
	p.Metrics.dialedConns.Add(1)
	c.start()
	c.readLoopDone.Go(c.readLoop)
	return c, nil
}

// Peer returns what the other side told of itself.
func (c *Conn) Peer() Hello { return c.peer }

// VerifiedPeer returns what is proved of the other side, nil where nobody asks for proof.
func (c *Conn) VerifiedPeer() *trust.Peer { return trust.PeerOf(c.nc) }

// InFlight returns how many calls wait for an answer.
func (c *Conn) InFlight() int { return int(c.calls.count.Load()) }

// GoingAway reports whether the peer has said that it goes away: new calls fail at once.
func (c *Conn) GoingAway() bool { return c.goingAway.Load() }

// Done is closed when the connection has ended, for whatever reason.
func (c *Conn) Done() <-chan struct{} { return c.closed }

// Err returns why the connection has ended, nil before.
func (c *Conn) Err() error {
	select {
	case <-c.closed:
		return c.cause
	default:
		return nil
	}
}

// Close ends the connection; calls in flight are lost. It returns when nothing of the connection runs any more.
func (c *Conn) Close() error {
	c.fail(errClosedLocally)
	c.readLoopDone.Wait()
	return nil
}

// Call asks and waits for the answer, which decode reads; body is valid only until decode returns. Its error is what
// decode returns, a *status.Error (the owner's answer, or the end of ctx), *NotSentError or *LostError.
func (c *Conn) Call(ctx context.Context, r *Request, decode func(body []byte) error) error {
	if err := ctx.Err(); err != nil {
		return status.From(err)
	}
	call := c.callPool.Get().(*pendingCall)
	call.repeatable = r.Repeatable
	id, err := c.send(ctx, r, call)
	if err != nil {
		c.recycle(call)
		return err
	}
	select {
	case <-call.done:
	case <-ctx.Done():
		if c.calls.take(id) != nil {
			c.out.enqueue(kindCancel, id, nil)
			c.recycle(call)
			return status.From(ctx.Err())
		}
		<-call.done // the answer has just come
	}
	if r.Measured {
		r.Report = call.report
	}
	if err = call.err; err == nil {
		err = decode(call.body)
	}
	c.recycle(call)
	return err
}

// send writes the call or queues it. After an error the waiter is the caller's; without one it is in the table, or
// already answered.
func (c *Conn) send(ctx context.Context, r *Request, call *pendingCall) (id uint64, err error) {
	timeLeft := noDeadline
	if deadline, ok := ctx.Deadline(); ok {
		timeLeft = max(time.Until(deadline), 0)
	}
	// The header is written behind room for its own length, which then fits in front of it.
	call.header = appendHeader(append(call.header[:0], make([]byte, binary.MaxVarintLen32)...), r, timeLeft)
	header := len(call.header) - binary.MaxVarintLen32
	from := binary.MaxVarintLen32 - varintLen(uint64(header))
	binary.PutUvarint(call.header[from:], uint64(header))
	head := call.header[from:]
	if header > maxHeaderSize || len(head)+len(r.Body) > MaxMessage {
		return 0, status.New(status.TooLarge, "message_too_large", "a call of %d bytes, at most %d may be sent", len(head)+len(r.Body), MaxMessage)
	}
	if len(head)+len(r.Body) > maxFramePayload {
		return c.sendLarge(ctx, head, r.Body, call)
	}
	if err := c.lockWriter(ctx, c.limits.Pending); err != nil {
		return 0, err
	}
	id, err = c.register(call)
	if err != nil {
		c.out.unlockAndFlush(true)
		return 0, err
	}
	call.streamOffset = c.out.position()
	b := appendHead(c.out.pending, kindCall, id, len(head)+len(r.Body))
	c.out.pending = append(append(b, head...), r.Body...)
	c.out.unlockAndFlush(true)
	return id, nil
}

// sendLargeReply writes a call in chunks and lets others in between.
func (c *Conn) sendLarge(ctx context.Context, head, body []byte, call *pendingCall) (id uint64, err error) {
	select {
	case c.out.chunkedSlots <- struct{}{}:
		defer func() { <-c.out.chunkedSlots }()
	case <-ctx.Done():
		return 0, status.From(ctx.Err())
	case <-c.closed:
		return 0, c.notSentError(WhyDown, c.cause)
	}
	var p chunker
	for ended := false; !ended; {
		if err := c.lockWriter(ctx, maxPendingBeforeChunk); err != nil {
			return c.abortLargeCall(id, err)
		}
		switch {
		case id == 0:
			if id, err = c.register(call); err != nil {
				c.out.unlockAndFlush(false)
				return 0, err
			}
			call.streamOffset = math.MaxUint64 // nothing runs before the last piece
			p = newChunker(id, head, body)
		case !c.calls.has(id):
			// Answered before it was sent: refused. The cancel ends the message; the answer is there.
			c.out.unlockAndFlush(false)
			c.out.enqueue(kindCancel, id, nil)
			return id, nil
		}
		position := c.out.position()
		c.out.pending, ended = p.appendNextFrame(c.out.pending, kindCall)
		if ended {
			call.streamOffset = position
		}
		c.out.unlockAndFlush(false)
	}
	return id, nil
}

// abortLargeCall ends a message in the middle, unless its answer has come.
func (c *Conn) abortLargeCall(id uint64, err error) (uint64, error) {
	if id == 0 {
		return 0, err
	}
	c.out.enqueue(kindCancel, id, nil)
	if c.calls.take(id) == nil {
		return id, nil
	}
	return 0, err
}

// lockWriter locks the writer when it has room.
func (c *Conn) lockWriter(ctx context.Context, limit int) error {
	ok, connErr := c.out.lockWithSpace(ctx.Done(), limit)
	switch {
	case ok:
		return nil
	case connErr != nil:
		return c.notSentError(WhyDown, connErr)
	default:
		return status.From(ctx.Err())
	}
}

var errTooManyCalls = errors.New("too many calls are open on this connection")

// register gives the call its id and a place in the table. The caller holds the writer's lock.
func (c *Conn) register(call *pendingCall) (id uint64, err error) {
	if c.goingAway.Load() {
		return 0, c.notSentError(WhyGoing, errGoingAway)
	}
	if id = c.calls.add(call, c.limits.Calls); id == 0 {
		c.metrics.countRefusal(reasonCalls)
		return 0, c.notSentError(WhyFull, errTooManyCalls)
	}
	return id, nil
}

func (c *Conn) notSentError(why string, err error) error {
	return &NotSentError{Peer: c.name, Why: why, Err: err}
}

// recycle gives a waiter back that nobody else has.
func (c *Conn) recycle(call *pendingCall) {
	call.body, call.header, call.err, call.report = reusableBuffer(call.body), reusableBuffer(call.header), nil, nil
	c.callPool.Put(call)
}

// suspectPingTimeout is how long a suspected peer has to answer a ping.
const suspectPingTimeout = time.Second

var errSuspected = errors.New("the node is reported as gone, and does not respond to a ping")

// Suspect is for a peer that is said to be gone. It pings the peer and waits a second. If nothing comes, the Repeatable calls in flight end
// with a *LostError. Other calls keep waiting: the peer may only be suspended, and nobody else can answer them. Suspect returns false
// as soon as the connection ends or stop is closed.
func (c *Conn) Suspect(stop <-chan struct{}) bool {
	lastReceived := c.lastReceived.Load()
	c.out.enqueue(kindPing, 0, nil)
	select {
	case <-time.After(suspectPingTimeout):
	case <-c.closed:
		return false
	case <-stop:
		return false
	}
	if c.lastReceived.Load() != lastReceived {
		return true
	}
	for id, call := range c.calls.takeAll(func(_ uint64, call *pendingCall) bool { return call.repeatable }) {
		call.complete(&LostError{Peer: c.name, Err: errSuspected})
		c.out.enqueue(kindCancel, id, nil)
	}
	return true
}
