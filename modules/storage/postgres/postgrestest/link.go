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

	serverAddr string
	delay      time.Duration

	roundTrips, openConns atomic.Int64
	// silenceEnd is closed when the link passes bytes on again. It is nil while it does.
	silenceEnd atomic.Pointer[chan struct{}]
	cutIf      atomic.Pointer[func([]byte) bool]

	mu sync.Mutex
	// connCtx ends with the next Cut, and with it the connections that were opened since the last.
	connCtx     context.Context
	cancelConns context.CancelFunc
}

// StartLink starts a link to the one server that the URL address names. It adds delay to each round trip, and lasts until the test ends.
func StartLink(t testing.TB, address string, delay time.Duration) *Link {
	t.Helper()
	u := parseAddress(t, address)
	listener, err := pgserver.Listen()
	if err != nil {
		t.Fatal(err)
	}
	l := &Link{serverAddr: u.Host, delay: delay}
	l.connCtx, l.cancelConns = context.WithCancel(context.Background())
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
			ctx := l.connCtx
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
func (l *Link) Connections() int { return int(l.openConns.Load()) }

// Silence has the link take connections and bytes but pass nothing on, not even that one side has closed. The other side seems to have
// vanished, except that the kernel still acknowledges packets and TCP keepalives. After end is called, all that was held back arrives.
func (l *Link) Silence() (end func()) {
	silenceEnd := make(chan struct{})
	l.silenceEnd.Store(&silenceEnd)
	return sync.OnceFunc(func() {
		l.silenceEnd.CompareAndSwap(&silenceEnd, nil)
		close(silenceEnd)
	})
}

// Cut closes all connections on both sides. What is on its way is lost. New connections work.
func (l *Link) Cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cancelConns()
	l.connCtx, l.cancelConns = context.WithCancel(context.Background())
}

// CutIf shows lose each piece that the server sends, from many goroutines. When it returns true, that piece is lost and its connection is
// closed: a response that contains "COMMIT", for example, leaves the client in doubt about a commit that was made. Nil ends this.
func (l *Link) CutIf(shouldCut func(response []byte) bool) { l.cutIf.Store(&shouldCut) }

// chunk is what one read has returned.
type chunk struct {
	bytes  []byte
	readAt time.Time
}

// serve joins a client to the server until one of them closes or ctx ends.
func (l *Link) serve(ctx context.Context, client net.Conn) error {
	l.openConns.Add(1)
	closed := sync.OnceFunc(func() { l.openConns.Add(-1) })
	ctx, end := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer end()

	// receive reads ahead, so that the delay of one piece does not add to that of the next.
	receive := func(from net.Conn) <-chan chunk {
		chunks := make(chan chunk, 1024)
		running.Go(func() {
			<-ctx.Done()
			_ = from.Close() // that is the purpose
		})
		running.Go(func() {
			defer close(chunks)
			defer closed()
			for buffer := make([]byte, 64<<10); ; {
				n, err := from.Read(buffer)
				if err != nil {
					return
				}
				select {
				case chunks <- chunk{bytes.Clone(buffer[:n]), time.Now()}:
				case <-ctx.Done():
					return
				}
			}
		})
		return chunks
	}
	// send ends the connection after the last piece, or at one that may not pass.
	send := func(to net.Conn, chunks <-chan chunk, mayPass func(chunk) bool) {
		defer end()
		for p := range chunks {
			if !l.waitWhileSilent(ctx) || !mayPass(p) {
				return
			}
			_, _ = to.Write(p.bytes) // a side that has closed ends the connection when its last bytes are passed on
		}
		l.waitWhileSilent(ctx)
	}

	requests := receive(client)
	if !l.waitWhileSilent(ctx) {
		return nil
	}
	timer, err := newAlarm()
	if err != nil {
		return err
	}
	defer timer.close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", l.serverAddr)
	if err != nil {
		return nil //nolint:nilerr // the server is down, and the client sees its connection closed
	}
	var requestPending atomic.Bool
	running.Go(func() {
		send(server, requests, func(chunk) bool { requestPending.Store(true); return true })
	})
	send(client, receive(server), func(p chunk) bool {
		if shouldCut := l.cutIf.Load(); shouldCut != nil && *shouldCut != nil && (*shouldCut)(p.bytes) {
			return false
		}
		if requestPending.Swap(false) {
			l.roundTrips.Add(1)
		}
		if remaining := l.delay - time.Since(p.readAt); remaining > 0 {
			err = timer.sleep(remaining)
		}
		return err == nil && l.waitWhileSilent(ctx)
	})
	return err
}

// waitWhileSilent waits while the link is silent, and reports whether the connection is still there.
func (l *Link) waitWhileSilent(ctx context.Context) bool {
	if silenceEnd := l.silenceEnd.Load(); silenceEnd != nil {
		select {
		case <-*silenceEnd:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
