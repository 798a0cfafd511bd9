package postgrestest

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holon/modules/internal/pgserver"
)

// Link is the network between clients and a server: a TCP proxy on loopback that can be slow, go silent and lose connections.
type Link struct {
	// Address leads to the database through the link.
	Address string

	server string
	delay  time.Duration

	roundTrips, open atomic.Int64
	// silence is closed when the link passes bytes on again. It is nil while it does.
	silence atomic.Pointer[chan struct{}]
	cutIf   atomic.Pointer[func([]byte) bool]

	mu sync.Mutex
	// current ends with the next Cut, and with it the connections that were opened since the last.
	current context.Context
	cut     context.CancelFunc
}

// StartLink starts a link to the one server that the URL address names. It adds delay to each round trip, and lasts until the test ends.
func StartLink(t testing.TB, address string, delay time.Duration) *Link {
	t.Helper()
	u := parse(t, address)
	listener, err := pgserver.Listen()
	if err != nil {
		t.Fatal(err)
	}
	l := &Link{server: u.Host, delay: delay}
	l.current, l.cut = context.WithCancel(context.Background())
	u.Host = listener.Addr().String()
	l.Address = u.String()

	var accepting, serving sync.WaitGroup
	accepting.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			l.mu.Lock()
			ctx := l.current
			l.mu.Unlock()
			serving.Go(func() {
				if err := l.serve(ctx, client); err != nil {
					t.Error(err)
				}
			})
		}
	})
	t.Cleanup(func() {
		_ = listener.Close() // nothing is lost
		accepting.Wait()
		l.Cut()
		serving.Wait()
	})
	return l
}

// RoundTrips counts, over all connections, how often the server has responded to a client that had sent something since the last response.
// Statements that a client sends together count once.
func (l *Link) RoundTrips() int { return int(l.roundTrips.Load()) }

// Connections counts the connections that neither side has closed.
func (l *Link) Connections() int { return int(l.open.Load()) }

// Silence has the link take connections and bytes but pass nothing on, not even that one side has closed. The other side seems to have
// vanished, except that the kernel still acknowledges packets and TCP keepalives. After end is called, all that was held back arrives.
func (l *Link) Silence() (end func()) {
	over := make(chan struct{})
	l.silence.Store(&over)
	return sync.OnceFunc(func() {
		l.silence.CompareAndSwap(&over, nil)
		close(over)
	})
}

// Cut closes all connections on both sides. What is on its way is lost. New connections work.
func (l *Link) Cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut()
	l.current, l.cut = context.WithCancel(context.Background())
}

// CutIf shows lose each piece that the server sends, from many goroutines. When it returns true, that piece is lost and its connection is
// closed: a response that contains "COMMIT", for example, leaves the client in doubt about a commit that was made. Nil ends this.
func (l *Link) CutIf(lose func(response []byte) bool) { l.cutIf.Store(&lose) }

// piece is what one read has returned.
type piece struct {
	bytes []byte
	read  time.Time
}

// serve joins a client to the server until one of them closes or ctx ends.
func (l *Link) serve(ctx context.Context, client net.Conn) error {
	l.open.Add(1)
	closed := sync.OnceFunc(func() { l.open.Add(-1) })
	ctx, end := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer end()

	// receive reads ahead, so that the delay of one piece does not add to that of the next.
	receive := func(from net.Conn) <-chan piece {
		pieces := make(chan piece, 1024)
		running.Go(func() {
			<-ctx.Done()
			_ = from.Close() // that is the purpose
		})
		running.Go(func() {
			defer close(pieces)
			defer closed()
			for buffer := make([]byte, 64<<10); ; {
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
		})
		return pieces
	}
	// send ends the connection after the last piece, or at one that may not pass.
	send := func(to net.Conn, pieces <-chan piece, passes func(piece) bool) {
		defer end()
		for p := range pieces {
			if !l.audible(ctx) || !passes(p) {
				return
			}
			_, _ = to.Write(p.bytes) // a side that has closed ends the connection when its last bytes are passed on
		}
		l.audible(ctx)
	}

	requests := receive(client)
	if !l.audible(ctx) {
		return nil
	}
	clock, err := newAlarm()
	if err != nil {
		return err
	}
	defer clock.close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", l.server)
	if err != nil {
		return nil //nolint:nilerr // the server is down, and the client sees its connection closed
	}
	var asked atomic.Bool
	running.Go(func() {
		send(server, requests, func(piece) bool { asked.Store(true); return true })
	})
	send(client, receive(server), func(p piece) bool {
		if lose := l.cutIf.Load(); lose != nil && *lose != nil && (*lose)(p.bytes) {
			return false
		}
		if asked.Swap(false) {
			l.roundTrips.Add(1)
		}
		if left := l.delay - time.Since(p.read); left > 0 {
			err = clock.sleep(left)
		}
		return err == nil && l.audible(ctx)
	})
	return err
}

// audible waits while the link is silent, and reports whether the connection is still there.
func (l *Link) audible(ctx context.Context) bool {
	if over := l.silence.Load(); over != nil {
		select {
		case <-*over:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
