package wire

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// lastRead is how long a peer has to close after we said that nothing follows.
const lastRead = time.Second

// link is a connection as both sides see it: frames in, frames out, a watch, and one end for all.
type link struct {
	nc      net.Conn
	in      *reader
	out     *writer
	limits  Limits
	metrics *Metrics
	// epoch is what heard counts from, in nanoseconds.
	epoch time.Time
	heard atomic.Int64

	gone  chan struct{}
	once  sync.Once
	cause error
	// helpers are the goroutines of the writer and the watch.
	helpers sync.WaitGroup
}

func newLink(nc net.Conn, limits Limits, m *Metrics) *link {
	l := &link{nc: nc, limits: limits, metrics: m, epoch: time.Now(), gone: make(chan struct{})}
	l.in = newReader(ear{l})
	l.out = &writer{
		nc: nc, limit: limits.Pending, metrics: m, broken: l.fail, gone: l.gone, epoch: l.epoch,
		wake: make(chan struct{}, 1), large: make(chan struct{}, maxLarge),
	}
	return l
}

// start lets the link write and watch; reading is its owner's.
func (l *link) start() {
	l.heard.Store(int64(time.Since(l.epoch)))
	l.helpers.Go(l.out.run)
	l.helpers.Go(l.watch)
}

// fail ends the link, for the first reason given.
func (l *link) fail(err error) {
	l.once.Do(func() {
		l.cause = err
		l.out.fail(err)
		l.nc.Close() //nolint:errcheck // nobody is left to tell
		close(l.gone)
	})
}

// watch ends a link whose peer is silent or takes nothing. A peer that dies says nothing, and a network that drops
// everything looks the same as one where nobody speaks.
func (l *link) watch() {
	timer := time.NewTimer(l.limits.Quiet)
	defer timer.Stop()
	var pinged time.Duration // when, 0 for not since the peer was heard
	var number uint64
	wake := time.Since(l.epoch) + l.limits.Quiet
	for {
		select {
		case <-timer.C:
		case <-l.gone:
			return
		}
		l.out.rest()
		now, heard := time.Since(l.epoch), time.Duration(l.heard.Load())
		asleep := now-wake > l.limits.Answer/2
		switch {
		case l.out.stalled() > l.limits.Quiet+l.limits.Answer && !asleep:
			l.fail(refuse(reasonStalled, "a write took longer than %s", l.limits.Quiet+l.limits.Answer))
			return
		case now-heard < l.limits.Quiet:
			pinged, wake = 0, heard+l.limits.Quiet
		case pinged > heard && now-pinged >= l.limits.Answer && !asleep:
			l.fail(refuse(reasonSilent, "nothing heard for %s", (now - heard).Round(time.Millisecond)))
			return
		default: // also when this process itself was stopped for a while: the answer may lie unread
			number++
			l.out.post(kindPing, number, nil)
			pinged, wake = now, now+l.limits.Answer
		}
		timer.Reset(wake - now)
	}
}

// ear is the network as it is read: it keeps when the peer was heard last.
type ear struct{ l *link }

func (e ear) Read(p []byte) (int, error) {
	n, err := e.l.nc.Read(p)
	if n > 0 {
		e.l.heard.Store(int64(time.Since(e.l.epoch)))
		e.l.out.unheard.Store(0)
		e.l.metrics.in.Add(float64(n))
	}
	return n, err
}
