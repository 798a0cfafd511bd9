package fleet

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/wake"
)

const (
	// dialTimeout is how long a dial over a cut link waits for the link to heal.
	dialTimeout = 3 * time.Second
	// inFlight is how many reads a link holds in one direction, and maxRead the size of the largest.
	inFlight = 1024
	maxRead  = 32 << 10
	// shortestLeg is the shortest delay on the way out. Below it, a second timer would mostly add its error to the round trip.
	shortestLeg = 5 * time.Millisecond
)

// Links is the side of Delay and Cut inside a node, and implements program.Links. The node that dials a connection delays and holds both
// of its directions.
type Links struct {
	current atomic.Pointer[table]
	// changed is sent after each change of current.
	changed wake.Signal
	// open ends with Close. mu keeps a late dial from starting a relay after that.
	open    context.Context
	close   context.CancelFunc
	mu      sync.Mutex
	running sync.WaitGroup
}

// NewLinks returns links without faults.
func NewLinks() *Links {
	l := new(Links)
	l.open, l.close = context.WithCancel(context.Background())
	l.current.Store(new(table))
	return l
}

// Follow applies the tables that the fleet sends, until in ends.
func (l *Links) Follow(in io.Reader) {
	for tables := json.NewDecoder(in); ; {
		next := new(table)
		if tables.Decode(next) != nil {
			return
		}
		l.current.Store(next)
		l.changed.Send()
	}
}

// Close ends all connections.
func (l *Links) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.close()
	l.running.Wait()
}

func (t table) to(addr string) link {
	if found, ok := t.Links[addr]; ok {
		return found
	}
	return t.Others
}

// Drops reports whether the link to a gossip address is cut.
func (l *Links) Drops(from net.Addr) bool { return l.current.Load().to(from.String()).Cut }

// await waits while the link to addr is cut, and returns its round-trip time.
func (l *Links) await(ctx context.Context, addr string) (rtt time.Duration, ok bool) {
	for {
		changed := l.changed.Next()
		if to := l.current.Load().to(addr); !to.Cut {
			return to.RTT, true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, false
		}
	}
}

// Connect returns one end of a pipe, and relays between the other end and the connection that dial opens.
func (l *Links) Connect(ctx context.Context, addr string, dial func() (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if _, ok := l.await(ctx, addr); !ok {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	}
	socket, err := dial()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open.Err() != nil {
		return nil, errors.Join(net.ErrClosed, socket.Close())
	}
	out, outErr := newAlarm()
	back, backErr := newAlarm()
	if err := errors.Join(outErr, backErr); err != nil {
		out.close()
		back.close()
		return nil, errors.Join(err, socket.Close())
	}
	outer, inner := net.Pipe()
	l.running.Go(func() { l.relay(addr, inner, socket, out, back) })
	return &conn{Conn: outer, socket: socket}, nil
}

// piece is what one read has returned.
type piece struct {
	bytes []byte
	read  time.Time
}

// wayOut and wayBack share a round-trip time between the two directions of a connection.
func wayOut(rtt time.Duration) time.Duration {
	if rtt/2 < shortestLeg {
		return 0
	}
	return rtt / 2
}

func wayBack(rtt time.Duration) time.Duration { return rtt - wayOut(rtt) }

// relay ends when one side has closed and its last bytes are passed on.
func (l *Links) relay(addr string, inner, socket net.Conn, out, back alarm) {
	ctx, end := context.WithCancel(l.open)
	var running sync.WaitGroup
	pass := func(from, to net.Conn, clock alarm, delay func(rtt time.Duration) time.Duration) {
		defer end()
		pieces := make(chan piece, inFlight) // reading ahead keeps the delay of one piece from adding to that of the next
		running.Go(func() { readAhead(ctx, from, pieces) })
		for p := range pieces {
			rtt, ok := l.await(ctx, addr)
			if left := delay(rtt) - time.Since(p.read); ok && left > 0 {
				ok = clock.sleep(left) == nil
			}
			if !ok {
				return
			}
			_, _ = to.Write(p.bytes) // if that side has closed, the other direction ends the relay
		}
		l.await(ctx, addr) // a cut hides a close too
	}
	running.Go(func() { pass(inner, socket, out, wayOut) })
	running.Go(func() { pass(socket, inner, back, wayBack) })
	<-ctx.Done()
	_, _ = inner.Close(), socket.Close() // the reads end with an error
	out.close()
	back.close()
	running.Wait()
}

func readAhead(ctx context.Context, from io.Reader, pieces chan<- piece) {
	defer close(pieces)
	for buffer := make([]byte, maxRead); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		select {
		case pieces <- piece{bytes.Clone(buffer[:n]), time.Now()}:
		case <-ctx.Done():
			return
		}
	}
}

// conn is a pipe with the addresses and the errors of a socket.
type conn struct {
	net.Conn
	socket net.Conn
}

func (c *conn) LocalAddr() net.Addr  { return c.socket.LocalAddr() }
func (c *conn) RemoteAddr() net.Addr { return c.socket.RemoteAddr() }

func (c *conn) Read(b []byte) (int, error)  { return asSocket(c.Conn.Read(b)) }
func (c *conn) Write(b []byte) (int, error) { return asSocket(c.Conn.Write(b)) }

func asSocket(n int, err error) (int, error) {
	if errors.Is(err, io.ErrClosedPipe) {
		err = net.ErrClosed
	}
	return n, err
}
