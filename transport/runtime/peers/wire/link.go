package wire

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// lingerTimeout is how long a peer has to close the connection after this node has closed it for writing.
const lingerTimeout = time.Second

// framedConn is the part of a connection that Conn and serverConn have in common: the frame reader, the frame writer, the keep-alive
// and the closed state.
type framedConn struct {
	nc      net.Conn
	in      *frameReader
	out     *frameWriter
	limits  Limits
	metrics *Metrics
	// epoch is when the connection was created. lastReceived is when data last arrived, in nanoseconds since epoch.
	epoch        time.Time
	lastReceived atomic.Int64

	closed   chan struct{}
	failOnce sync.Once
	cause    error
	// goroutines waits for the writer's loop and for keepAlive.
	goroutines sync.WaitGroup
}

func newFramedConn(nc net.Conn, limits Limits, m *Metrics) *framedConn {
	l := &framedConn{nc: nc, limits: limits, metrics: m, epoch: time.Now(), closed: make(chan struct{})}
	l.in = newFrameReader(activityReader{l})
	l.out = &frameWriter{
		nc: nc, maxPending: limits.Pending, metrics: m, onError: l.fail, closed: l.closed, epoch: l.epoch,
		wakeup: make(chan struct{}, 1), chunkedSlots: make(chan struct{}, maxChunkedMessages),
	}
	return l
}

// start starts the writer's loop and the keep-alive. The owner of the connection runs the read loop.
func (l *framedConn) start() {
	l.lastReceived.Store(int64(time.Since(l.epoch)))
	l.goroutines.Go(l.out.writeLoop)
	l.goroutines.Go(l.keepAlive)
}

// fail closes the connection because of err. Only the first error is kept, in l.cause. That field may be read once the channel
// l.closed is closed.
func (l *framedConn) fail(err error) {
	l.failOnce.Do(func() {
		l.cause = err
		l.out.fail(err)
		l.nc.Close() //nolint:errcheck // the connection already has a cause
		close(l.closed)
	})
}

// keepAlive detects a dead peer or a broken network, which would otherwise look like an idle connection. It pings a peer that has been
// silent for Limits.Quiet, and closes the connection if nothing arrives within Limits.Answer. It also closes the connection if a write
// blocks for the sum of both times.
func (l *framedConn) keepAlive() {
	timer := time.NewTimer(l.limits.Quiet)
	defer timer.Stop()
	var pingedAt time.Duration // time of the last ping, or 0 if data has arrived since
	var pingID uint64
	nextCheck := time.Since(l.epoch) + l.limits.Quiet
	for {
		select {
		case <-timer.C:
		case <-l.closed:
			return
		}
		l.out.shrinkBuffers()
		now, lastReceived := time.Since(l.epoch), time.Duration(l.lastReceived.Load())
		wasSuspended := now-nextCheck > l.limits.Answer/2
		switch {
		case l.out.currentWriteDuration() > l.limits.Quiet+l.limits.Answer && !wasSuspended:
			l.fail(refusalf(reasonStalled, "a write took longer than %s", l.limits.Quiet+l.limits.Answer))
			return
		case now-lastReceived < l.limits.Quiet:
			pingedAt, nextCheck = 0, lastReceived+l.limits.Quiet
		case pingedAt > lastReceived && now-pingedAt >= l.limits.Answer && !wasSuspended:
			l.fail(refusalf(reasonSilent, "nothing received for %s", (now - lastReceived).Round(time.Millisecond)))
			return
		default: // Also ping again if this process was suspended: the response to the last ping may still be unread.
			pingID++
			l.out.enqueue(kindPing, pingID, nil)
			pingedAt, nextCheck = now, now+l.limits.Answer
		}
		timer.Reset(nextCheck - now)
	}
}

// activityReader reads from the network connection, and records when data last arrived.
type activityReader struct{ l *framedConn }

func (r activityReader) Read(p []byte) (int, error) {
	n, err := r.l.nc.Read(p)
	if n > 0 {
		r.l.lastReceived.Store(int64(time.Since(r.l.epoch)))
		r.l.out.bytesSinceReceive.Store(0)
		r.l.metrics.bytesIn.Add(float64(n))
	}
	return n, err
}
