package proxy

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/gateway/internal/proxy/internal/http1"
	"holon/transport/wake"
)

const (
	// patience is how long a connection may take before it is looked for elsewhere, or asked for once more.
	patience = 250 * time.Millisecond
	// triesAtOnce bounds how many addresses are tried at the same time; the others wait.
	triesAtOnce = 256
	// greetEvery is the least time between two greetings of a service that answers them.
	greetEvery = 5 * time.Second
)

// probeBackoff spaces the probes of an address that stays unreachable.
var probeBackoff = wake.Backoff{Min: time.Second, Max: 10 * time.Second}

// lines know of addresses whether connections to them can be made. Who cannot be reached is asked last, and tried beside the
// requests until it can: no client waits for a machine that is gone.
type lines struct {
	dialer *net.Dialer
	log    *slog.Logger

	trying chan struct{}

	mu    sync.Mutex
	known map[string]*line
	// ctx is nil before start.
	ctx    context.Context
	cancel context.CancelFunc
	group  sync.WaitGroup
}

// line is the way to one address.
type line struct {
	address string
	// away says that no connection could be made last, or that nobody has tried yet.
	away atomic.Bool
	// frozen says that connections are made, but that the service says nothing on them.
	frozen atomic.Bool
	// told says that operators know of it.
	told atomic.Bool
	// took is how long the last connection took to make.
	took atomic.Int64

	// fastTransport sends the requests of the fast path, and keeps their idle connections.
	fastTransport *http1.Transport

	// uses counts who may send requests there. It is guarded by the lock of lines, as are the others.
	uses int
	// next is when it is tried again, nil where it is not; rest how long the last wait was.
	next         *time.Timer
	failedProbes int
	// greeting says that checkFrozen is at work; greeted is when it last ended.
	greeting bool
	greeted  time.Time
}

func newLines(d *net.Dialer, log *slog.Logger) *lines {
	return &lines{dialer: d, log: log, trying: make(chan struct{}, triesAtOnce), known: make(map[string]*line)}
}

// start begins to try addresses. Before, nobody may know yet which of them are forbidden.
func (l *lines) start() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ctx, l.cancel = context.WithCancel(context.Background())
	for _, n := range l.known {
		l.meet(n)
	}
}

// meet has an address tried of which nothing is known. Until that has an answer, others are better. It is called with mu held.
func (l *lines) meet(n *line) {
	if l.runs() {
		n.away.Store(true)
		l.plan(n, 0)
	}
}

func (l *lines) runs() bool { return l.ctx != nil && l.ctx.Err() == nil }

// take returns the line to an address, which is kept until leave.
func (l *lines) take(address string) *line {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.known[address]
	if n == nil {
		n = &line{address: address}
		n.fastTransport = &http1.Transport{
			MaxIdleConns: idlePerHost, MaxResponseHeaderBytes: maxAnswerHeader,
			Options: func(ctx context.Context) http1.Options { return errandOf(ctx) },
			Dial: func(ctx context.Context) (net.Conn, error) {
				return l.connect(ctx, "tcp", address, n, errandOf(ctx).trip.more.Load)
			},
		}
		l.known[address] = n
		l.meet(n)
	}
	n.uses++
	return n
}

func (l *lines) leave(n *line) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n.uses--; n.uses > 0 {
		return
	}
	delete(l.known, n.address)
	n.fastTransport.Close()
	if n.next != nil {
		n.next.Stop()
	}
}

// doubt has an address tried after a while that has failed a request.
func (l *lines) doubt(n *line, after time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n.uses > 0 && n.next == nil && l.runs() {
		l.plan(n, after)
	}
}

// plan is called with mu held.
func (l *lines) plan(n *line, after time.Duration) {
	n.next = time.AfterFunc(after, func() { l.try(n) })
}

// try finds out whether a connection can be made, and goes on until one can.
func (l *lines) try(n *line) {
	l.mu.Lock()
	wanted := l.runs() && n.uses > 0
	if wanted {
		l.group.Add(1)
	}
	l.mu.Unlock()
	if !wanted {
		return
	}
	defer l.group.Done()
	select {
	case l.trying <- struct{}{}:
	case <-l.ctx.Done():
		return
	}
	conn, err := l.connect(l.ctx, "tcp", n.address, n, func() bool { n.away.Store(true); return false })
	<-l.trying
	if err == nil {
		_ = conn.Close() // it was only to be seen
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	n.next = nil
	if err == nil {
		n.failedProbes = 0
	} else if l.runs() && n.uses > 0 {
		delay := probeBackoff.Delay(n.failedProbes)
		n.failedProbes++
		l.plan(n, delay+rand.N(delay/4))
	}
}

// checkFrozen finds out in the background whether a service is slow or frozen. The kernel of a frozen process still accepts connections and
// acknowledges bytes. Greet waits for the service to speak on a new connection, and the address is chosen last for as long as that times out.
func (l *lines) checkFrozen(n *line, greet func(context.Context) error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.runs() || n.greeting || time.Since(n.greeted) < greetEvery {
		return
	}
	n.greeting = true
	l.group.Go(func() {
		for again := true; again; {
			err := greet(l.ctx)
			late, ok := errors.AsType[net.Error](err)
			frozen := ok && late.Timeout()
			if was := n.frozen.Swap(frozen); (was || frozen) && l.ctx.Err() == nil {
				l.found(n, err)
			}
			l.mu.Lock()
			again = frozen && n.uses > 0 && l.runs()
			n.greeting, n.greeted = again, time.Now()
			l.mu.Unlock()
		}
	})
}

// dial makes a connection for a request. It gives up early where somebody else can be asked.
func (l *lines) dial(ctx context.Context, network, address string) (net.Conn, error) {
	l.mu.Lock()
	n := l.known[address]
	l.mu.Unlock()
	e, ok := ctx.Value(errandKey{}).(*errand)
	if n == nil || !ok { // its route is just gone
		return l.dialer.DialContext(ctx, network, address)
	}
	return l.connect(ctx, network, address, n, e.trip.more.Load)
}

// errSlow says that another instance is asked, because this one lets wait.
var errSlow = &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}

// connect makes a connection, and notes whether one can be made. When it takes long, leave says whether to give up; otherwise it is
// asked for once more beside the first time, because what asks may have been lost.
func (l *lines) connect(ctx context.Context, network, address string, n *line, leave func() bool) (net.Conn, error) {
	type dialed struct {
		conn net.Conn
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	made := make(chan dialed, 2)
	var group sync.WaitGroup
	ask := func() {
		conn, err := l.dialer.DialContext(ctx, network, address)
		made <- dialed{conn, err}
	}
	defer func() {
		cancel()
		group.Wait()
		close(made)
		for d := range made {
			if d.err == nil {
				_ = d.conn.Close() // the other one was quicker
			}
		}
	}()
	began := time.Now()
	group.Go(ask)
	long := time.NewTimer(max(patience, 2*time.Duration(n.took.Load())))
	defer long.Stop()
	for asked := 1; ; {
		select {
		case d := <-made:
			if asked--; d.err != nil && asked > 0 {
				continue
			}
			if d.err == nil {
				n.took.Store(int64(time.Since(began)))
			}
			if ctx.Err() == nil { // else it is not known
				l.found(n, d.err)
			}
			return d.conn, d.err
		case <-long.C:
			if leave() {
				l.found(n, errSlow)
				return nil, errSlow
			}
			group.Go(ask)
			asked++
		}
	}
}

// found notes whether an address was reached, and says so where that is news.
func (l *lines) found(n *line, err error) {
	if err == nil && n.frozen.Load() {
		return
	}
	n.away.Store(err != nil)
	if err != nil {
		l.doubt(n, 0)
	}
	if errors.Is(err, errSlow) || n.told.Swap(err != nil) == (err != nil) {
		return // of one that is slow it is found out at once
	}
	if err != nil {
		l.log.Warn("upstream cannot be reached, so it is chosen last", "addr", n.address, "err", err)
		return
	}
	l.log.Info("upstream can be reached again", "addr", n.address)
}

// close returns when nothing is tried any more.
func (l *lines) close() {
	l.mu.Lock()
	if l.cancel != nil {
		l.cancel()
	}
	for _, n := range l.known {
		if n.next != nil {
			n.next.Stop()
		}
		n.fastTransport.Close()
	}
	l.mu.Unlock()
	l.group.Wait()
}
