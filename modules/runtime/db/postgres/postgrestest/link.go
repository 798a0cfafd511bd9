package postgrestest

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/pgserver"
)

// Link simulates the network between clients and a server. It is a TCP proxy on loopback that can add delay, stop forwarding and drop
// connections.
type Link struct {
	// Address is the URL that reaches the database through the link.
	Address string

	serverAddr string
	delay      time.Duration

	roundTrips, openConns atomic.Int64
	// silenceEnd is nil while the proxy forwards data. While Silence has stopped the forwarding, it holds a channel that is closed
	// when forwarding resumes.
	silenceEnd atomic.Pointer[chan struct{}]
	cutIf      atomic.Pointer[func([]byte) bool]

	mu sync.Mutex
	// connCtx is the context of the currently open connections. Cut cancels it to drop them all.
	connCtx     context.Context
	cancelConns context.CancelFunc
}

// StartLink starts a link to the server at the URL address, which must name a single host. The link adds delay to each round trip, and
// runs until the test ends.
func StartLink(t testing.TB, address string, delay time.Duration) *Link {
	t.Helper()
	u := parseAddress(t, address)
	listener, err := pgserver.Listen()
	require.NoError(t, err)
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
		_ = listener.Close() // the error is of no use here
		accepting.Wait()
		l.Cut()
		serving.Wait()
	})
	return l
}

// RoundTrips returns the number of round trips between all clients and the server. A round trip is a response that follows new data
// from the client. Statements that a client sends together count once.
func (l *Link) RoundTrips() int { return int(l.roundTrips.Load()) }

// Connections counts the connections that neither side has closed.
func (l *Link) Connections() int { return int(l.openConns.Load()) }

// Silence simulates a network outage until end is called. The proxy accepts connections and data, but forwards nothing, not even a
// close. The kernel still acknowledges packets and TCP keepalives. After end, the proxy forwards everything that it has held back.
func (l *Link) Silence() (end func()) {
	silenceEnd := make(chan struct{})
	l.silenceEnd.Store(&silenceEnd)
	return sync.OnceFunc(func() {
		l.silenceEnd.CompareAndSwap(&silenceEnd, nil)
		close(silenceEnd)
	})
}

// Cut closes all connections on both sides, and drops the data in transit. New connections work.
func (l *Link) Cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cancelConns()
	l.connCtx, l.cancelConns = context.WithCancel(context.Background())
}

// CutIf drops a connection when the server sends a certain response. The proxy passes each chunk of data from the server to shouldCut,
// from several goroutines. If shouldCut returns true, the proxy discards the chunk and closes its connection. A nil function turns
// this off.
//
// For example, dropping a response that contains "COMMIT" leaves the client unsure whether the commit happened.
func (l *Link) CutIf(shouldCut func(response []byte) bool) { l.cutIf.Store(&shouldCut) }

// chunk is the data of one read from a connection.
type chunk struct {
	bytes  []byte
	readAt time.Time
}

// serve forwards data between a client and the server until one of them closes or ctx ends.
func (l *Link) serve(ctx context.Context, client net.Conn) error {
	l.openConns.Add(1)
	closed := sync.OnceFunc(func() { l.openConns.Add(-1) })
	ctx, end := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer end()

	// receive reads from the connection in the background, so that the simulated delays of consecutive chunks do not add up.
	receive := func(from net.Conn) <-chan chunk {
		chunks := make(chan chunk, 1024)
		running.Go(func() {
			<-ctx.Done()
			_ = from.Close() // this interrupts the read below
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
	// send forwards chunks. It ends the connection after the last chunk, or at a chunk that mayPass rejects.
	send := func(to net.Conn, chunks <-chan chunk, mayPass func(chunk) bool) {
		defer end()
		for p := range chunks {
			if !l.waitUntilForwarding(ctx) || !mayPass(p) {
				return
			}
			_, _ = to.Write(p.bytes) // if this side has closed, the other direction ends the connection
		}
		l.waitUntilForwarding(ctx)
	}

	requests := receive(client)
	if !l.waitUntilForwarding(ctx) {
		return nil
	}
	timer, err := newPreciseTimer()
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
		return err == nil && l.waitUntilForwarding(ctx)
	})
	return err
}

// waitUntilForwarding waits until the link forwards data again, and reports whether the connection is still open.
func (l *Link) waitUntilForwarding(ctx context.Context) bool {
	if silenceEnd := l.silenceEnd.Load(); silenceEnd != nil {
		select {
		case <-*silenceEnd:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
