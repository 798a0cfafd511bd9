package wire

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// lingerTimeout is how long a peer has to close after we said that nothing follows.
const lingerTimeout = time.Second

// link is a connection as both sides see it: frames in, frames out, a watch, and one end for all.
type link struct {
	nc      net.Conn
	in      *frameReader
	out     *frameWriter
	limits  Limits
	metrics *Metrics
	// epoch is what heard counts from, in nanoseconds.
	epoch        time.Time
	lastReceived atomic.Int64

	closed   chan struct{}
	failOnce sync.Once
	cause    error
	// goroutines are the goroutines of the writer and the watch.
	goroutines sync.WaitGroup
}

func newLink(nc net.Conn, limits Limits, m *Metrics) *link {
	l := &link{nc: nc, limits: limits, metrics: m, epoch: time.Now(), closed: make(chan struct{})}
	l.in = newFrameReader(activityReader{l})
	l.out = &frameWriter{
		nc: nc, maxPending: limits.Pending, metrics: m, onError: l.fail, closed: l.closed, epoch: l.epoch,
		wake: make(chan struct{}, 1), chunkedSlots: make(chan struct{}, maxChunkedMessages),
	}
	return l
}

// start lets the link write and watch; reading is its owner's.
func (l *link) start() {
	l.lastReceived.Store(int64(time.Since(l.epoch)))
	l.goroutines.Go(l.out.writeLoop)
	l.goroutines.Go(l.keepAlive)
}

// fail ends the link, for the first reason given.
func (l *link) fail(err error) {
	l.failOnce.Do(func() {
		l.cause = err
		l.out.fail(err)
		l.nc.Close() //nolint:errcheck // nobody is left to tell
		close(l.closed)
	})
}

// keepAlive ends a link whose peer is silent or takes nothing. A peer that dies says nothing, and a network that drops
// everything looks the same as one where nobody speaks.
func (l *link) keepAlive() {
	timer := time.NewTimer(l.limits.Quiet)
	defer timer.Stop()
	var pingedAt time.Duration // when, 0 for not since the peer was heard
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
		default: // also when this process itself was stopped for a while: the answer may lie unread
			pingID++
			l.out.enqueue(kindPing, pingID, nil)
			pingedAt, nextCheck = now, now+l.limits.Answer
		}
		timer.Reset(nextCheck - now)
	}
}

// activityReader is the network as it is read: it keeps when the peer was heard last.
type activityReader struct{ l *link }

func (r activityReader) Read(p []byte) (int, error) {
	n, err := r.l.nc.Read(p)
	if n > 0 {
		r.l.lastReceived.Store(int64(time.Since(r.l.epoch)))
		r.l.out.bytesSinceReceive.Store(0)
		r.l.metrics.bytesIn.Add(float64(n))
	}
	return n, err
}
