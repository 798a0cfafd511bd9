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

	"holon/transport/runtime/calls/callsize"
	"holon/transport/runtime/peers/trust"
	"holon/transport/status"
)

// DialParams are the parameters of Dial. Hello, Dial, Log and Metrics are required.
type DialParams struct {
	Addr   string
	Expect Expect
	// Hello returns this node's description for the handshake.
	Hello func() Hello
	// Check returns an error to refuse the peer. A nil Check accepts every peer.
	Check func(Hello) error
	// Dial opens the network connection. It goes through a trust.PeerAuth if the peer must authenticate itself.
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

// Expect names the process that Dial must find at the address. An empty field matches any value.
type Expect struct{ Node, Boot string }

// Conn is the dialer's end of a connection, on which this node makes calls. It is safe for concurrent use.
type Conn struct {
	*framedConn
	peer      Hello
	name      string // the peer's name and address, for errors and logs
	log       *slog.Logger
	goingAway atomic.Bool
	calls     callTable

	callPool     sync.Pool
	readLoopDone sync.WaitGroup
}

// Dial connects to a node and performs the handshake. Every error that it returns is a *NotSentError.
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
	c := &Conn{framedConn: newFramedConn(nc, p.Limits, p.Metrics), log: p.Log}
	c.callPool.New = func() any { return &pendingCall{done: make(chan struct{}, 1)} }
	c.calls = callTable{byID: make(map[uint64]*pendingCall), nodeCount: &p.Metrics.outgoingCalls}
	if why, err := c.handshake(ctx, p); err != nil {
		nc.Close() //nolint:errcheck // the error of the handshake is the one to return
		return nil, &NotSentError{Peer: p.Addr, Why: why, Err: err}
	}
	c.name = c.peer.String() + "@" + p.Addr
	p.Metrics.dialedConns.Add(1)
	c.start()
	c.readLoopDone.Go(c.readLoop)
	return c, nil
}

// Peer returns the other node's description of itself, which it sent in the handshake.
func (c *Conn) Peer() Hello { return c.peer }

// VerifiedPeer returns the peer's authenticated identity, or nil if the connection is not authenticated.
func (c *Conn) VerifiedPeer() *trust.Peer { return trust.PeerOf(c.nc) }

// InFlight returns the number of calls that wait for a response.
func (c *Conn) InFlight() int { return int(c.calls.count.Load()) }

// GoingAway reports whether the peer has announced that it will close the connection. New calls then fail at once.
func (c *Conn) GoingAway() bool { return c.goingAway.Load() }

// Done returns a channel that is closed when the connection has ended, for any reason.
func (c *Conn) Done() <-chan struct{} { return c.closed }

// Err returns why the connection has ended, or nil while it is open.
func (c *Conn) Err() error {
	select {
	case <-c.closed:
		return c.cause
	default:
		return nil
	}
}

// Close closes the connection, which fails the calls in flight. It waits until the connection's goroutines have ended.
func (c *Conn) Close() error {
	c.fail(errClosedLocally)
	c.readLoopDone.Wait()
	return nil
}

// Call sends a request, waits for the reply and passes its body to decode. The body is valid only until decode returns.
//
// The error is one of these:
//   - the error of decode
//   - a *status.Error from the handler, for a request that is too large, or because ctx has ended
//   - a *NotSentError, if the call has certainly not run
//   - a *LostError, if the call may have run
func (c *Conn) Call(ctx context.Context, r *Request, decode func(body []byte) error) error {
	if err := ctx.Err(); err != nil {
		return status.From(err)
	}
	call := c.callPool.Get().(*pendingCall)
	call.repeatable = r.Repeatable
	id, err := c.send(ctx, r, call)
	if err != nil {
		c.recycleCall(call)
		return err
	}
	select {
	case <-call.done:
	case <-ctx.Done():
		if c.calls.take(id) != nil {
			c.out.enqueue(kindCancel, id, nil)
			c.recycleCall(call)
			return status.From(ctx.Err())
		}
		<-call.done // another goroutine has just taken the call, and will complete it
	}
	if r.Measured {
		r.Report = call.report
	}
	if err = call.err; err == nil {
		err = decode(call.body)
	}
	c.recycleCall(call)
	return err
}

// send encodes a call and queues it for writing. After an error, the caller may reuse call at once. Otherwise the caller must wait for
// the result, which another goroutine sets.
func (c *Conn) send(ctx context.Context, r *Request, call *pendingCall) (id uint64, err error) {
	timeLeft := noDeadline
	if deadline, ok := ctx.Deadline(); ok {
		timeLeft = max(time.Until(deadline), 0)
	}
	// The header is preceded by its length as a varint, which is not known yet. So reserve space for the longest varint, and write the
	// length into the end of that space afterwards.
	call.header = appendCallHeader(append(call.header[:0], make([]byte, binary.MaxVarintLen32)...), r, timeLeft)
	headerSize := len(call.header) - binary.MaxVarintLen32
	from := binary.MaxVarintLen32 - varintLen(uint64(headerSize))
	binary.PutUvarint(call.header[from:], uint64(headerSize))
	head := call.header[from:]
	if err := callsize.CheckCall(headerSize, len(head)+len(r.Body)); err != nil {
		return 0, err
	}
	if len(head)+len(r.Body) > maxFramePayload {
		return c.sendLarge(ctx, head, r.Body, call)
	}
	if err := c.lockWriter(ctx, c.limits.Pending); err != nil {
		return 0, err
	}
	id, err = c.registerCall(call)
	if err != nil {
		c.out.unlockAndFlush(true)
		return 0, err
	}
	call.streamOffset = c.out.nextFrameOffset()
	b := appendFrameHead(c.out.pending, kindCall, id, len(head)+len(r.Body))
	c.out.pending = append(append(b, head...), r.Body...)
	c.out.unlockAndFlush(true)
	return id, nil
}

// sendLarge sends a call in chunks. It unlocks the writer after each chunk, so that frames of other calls can go in between.
func (c *Conn) sendLarge(ctx context.Context, head, body []byte, call *pendingCall) (id uint64, err error) {
	select {
	case c.out.chunkedSlots <- struct{}{}:
		defer func() { <-c.out.chunkedSlots }()
	case <-ctx.Done():
		return 0, status.From(ctx.Err())
	case <-c.closed:
		return 0, c.notSentError(WhyDown, c.cause)
	}
	var chunks messageChunker
	for ended := false; !ended; {
		if err := c.lockWriter(ctx, maxPendingBeforeChunk); err != nil {
			return c.abortLargeCall(id, err)
		}
		switch {
		case id == 0:
			if id, err = c.registerCall(call); err != nil {
				c.out.unlockAndFlush(false)
				return 0, err
			}
			call.streamOffset = math.MaxUint64 // the call cannot run before its last frame is written
			chunks = newMessageChunker(id, head, body)
		case !c.calls.has(id):
			// The call was completed before it was fully sent, for example by a refusal. The cancel frame ends the partial message.
			c.out.unlockAndFlush(false)
			c.out.enqueue(kindCancel, id, nil)
			return id, nil
		}
		position := c.out.nextFrameOffset()
		c.out.pending, ended = chunks.appendNextFrame(c.out.pending, kindCall)
		if ended {
			call.streamOffset = position
		}
		c.out.unlockAndFlush(false)
	}
	return id, nil
}

// abortLargeCall cancels a partly sent call and returns err. If the call already has a result, it returns the call's id and no error
// instead, so that Conn.Call returns that result.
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

// lockWriter waits until fewer than maxPendingBytes bytes are queued for writing, and then locks the frame writer. After an error the
// writer is not locked.
func (c *Conn) lockWriter(ctx context.Context, maxPendingBytes int) error {
	ok, connErr := c.out.lockWhenQueueBelow(ctx.Done(), maxPendingBytes)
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

// registerCall records a call as waiting for its response, and returns the call's new id. The caller holds the frame writer's lock, so
// that calls are sent in the order of their ids.
func (c *Conn) registerCall(call *pendingCall) (id uint64, err error) {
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

// recycleCall returns a call to the pool. No other goroutine may still use the call.
func (c *Conn) recycleCall(call *pendingCall) {
	call.body, call.header, call.err, call.report = reusableBuffer(call.body), reusableBuffer(call.header), nil, nil
	c.callPool.Put(call)
}

// suspectPingTimeout is how long to wait for any data after pinging a peer that service discovery reports as gone.
const suspectPingTimeout = time.Second

var errSuspected = errors.New("the node is reported as gone, and does not respond to a ping")

// Suspect checks a peer that service discovery reports as gone. It sends a ping and waits for a second. If no data arrives, the
// Repeatable calls in flight fail with a *LostError, so that they can be retried elsewhere. Other calls keep waiting, because they
// cannot be retried and the peer may only be suspended.
//
// Suspect returns false as soon as the connection ends or stop is closed, and true otherwise.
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
