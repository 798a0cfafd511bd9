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
	// slowDialThreshold is how long a connection may take before it is looked for elsewhere, or asked for once more.
	slowDialThreshold = 250 * time.Millisecond
	// maxConcurrentProbes bounds how many addresses are tried at the same time; the others wait.
	maxConcurrentProbes = 256
	// minFreezeCheckInterval is the least time between two greetings of a service that answers them.
	minFreezeCheckInterval = 5 * time.Second
)

// probeBackoff spaces the probes of an address that stays unreachable.
var probeBackoff = wake.Backoff{Min: time.Second, Max: 10 * time.Second}

// addrMonitor know of addresses whether connections to them can be made. Who cannot be reached is asked last, and tried beside the
// requests until it can: no client waits for a machine that is gone.
type addrMonitor struct {
	dialer *net.Dialer
	log    *slog.Logger

	probeSlots chan struct{}

	mu    sync.Mutex
	addrs map[string]*upstreamAddr
	// ctx is nil before start.
	ctx    context.Context
	cancel context.CancelFunc
	group  sync.WaitGroup
}

// upstreamAddr is the way to one address.
type upstreamAddr struct {
	address string
	// unreachable says that no connection could be made last, or that nobody has tried yet.
	unreachable atomic.Bool
	// frozen says that connections are made, but that the service says nothing on them.
	frozen atomic.Bool
	// loggedUnreachable says that operators know of it.
	loggedUnreachable atomic.Bool
	// lastDialDuration is how long the last connection took to make.
	lastDialDuration atomic.Int64

	// fastTransport sends the requests of the fast path, and keeps their idle connections.
	fastTransport *http1.Transport

	// refs counts who may send requests there. It is guarded by the lock of lines, as are the others.
	refs int
	// probeTimer is when it is tried again, nil where it is not; rest how long the last wait was.
	probeTimer   *time.Timer
	failedProbes int
	// checkingFrozen says that checkFrozen is at work; greeted is when it last ended.
	checkingFrozen  bool
	frozenCheckedAt time.Time
}

func newAddrMonitor(d *net.Dialer, log *slog.Logger) *addrMonitor {
	return &addrMonitor{dialer: d, log: log, probeSlots: make(chan struct{}, maxConcurrentProbes), addrs: make(map[string]*upstreamAddr)}
}

// start begins to try addresses. Before, nobody may know yet which of them are forbidden.
func (m *addrMonitor) start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ctx, m.cancel = context.WithCancel(context.Background())
	for _, addr := range m.addrs {
		m.probeNew(addr)
	}
}

// probeNew has an address tried of which nothing is known. Until that has an answer, others are better. It is called with mu held.
func (m *addrMonitor) probeNew(addr *upstreamAddr) {
	if m.isRunning() {
		addr.unreachable.Store(true)
		m.startProbeTimer(addr, 0)
	}
}

func (m *addrMonitor) isRunning() bool { return m.ctx != nil && m.ctx.Err() == nil }

// acquire returns the line to an address, which is kept until leave.
func (m *addrMonitor) acquire(address string) *upstreamAddr {
	m.mu.Lock()
	defer m.mu.Unlock()
	addr := m.addrs[address]
	if addr == nil {
		addr = &upstreamAddr{address: address}
		addr.fastTransport = &http1.Transport{
			MaxIdleConns: maxIdleConnsPerHost, MaxResponseHeaderBytes: maxResponseHeaderBytes,
			Options: func(ctx context.Context) http1.Options { return requestStateFrom(ctx) },
			Dial: func(ctx context.Context) (net.Conn, error) {
				return m.connect(ctx, "tcp", address, addr, requestStateFrom(ctx).upstream.hasUntried.Load)
			},
		}
		m.addrs[address] = addr
		m.probeNew(addr)
	}
	addr.refs++
	return addr
}

func (m *addrMonitor) release(addr *upstreamAddr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if addr.refs--; addr.refs > 0 {
		return
	}
	delete(m.addrs, addr.address)
	addr.fastTransport.Close()
	if addr.probeTimer != nil {
		addr.probeTimer.Stop()
	}
}

// scheduleProbe has an address tried after a while that has failed a request.
func (m *addrMonitor) scheduleProbe(addr *upstreamAddr, delay time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if addr.refs > 0 && addr.probeTimer == nil && m.isRunning() {
		m.startProbeTimer(addr, delay)
	}
}

// startProbeTimer is called with mu held.
func (m *addrMonitor) startProbeTimer(addr *upstreamAddr, delay time.Duration) {
	addr.probeTimer = time.AfterFunc(delay, func() { m.probe(addr) })
}

// probe finds out whether a connection can be made, and goes on until one can.
func (m *addrMonitor) probe(addr *upstreamAddr) {
	m.mu.Lock()
	wanted := m.isRunning() && addr.refs > 0
	if wanted {
		m.group.Add(1)
	}
	m.mu.Unlock()
	if !wanted {
		return
	}
	defer m.group.Done()
	select {
	case m.probeSlots <- struct{}{}:
	case <-m.ctx.Done():
		return
	}
	conn, err := m.connect(m.ctx, "tcp", addr.address, addr, func() bool { addr.unreachable.Store(true); return false })
	<-m.probeSlots
	if err == nil {
		_ = conn.Close() // it was only to be seen
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	addr.probeTimer = nil
	if err == nil {
		addr.failedProbes = 0
	} else if m.isRunning() && addr.refs > 0 {
		delay := probeBackoff.Delay(addr.failedProbes)
		addr.failedProbes++
		m.startProbeTimer(addr, delay+rand.N(delay/4))
	}
}

// checkFrozen finds out in the background whether a service is slow or frozen. The kernel of a frozen process still accepts connections and
// acknowledges bytes. Greet waits for the service to speak on a new connection, and the address is chosen last for as long as that times out.
func (m *addrMonitor) checkFrozen(addr *upstreamAddr, handshake func(context.Context) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.isRunning() || addr.checkingFrozen || time.Since(addr.frozenCheckedAt) < minFreezeCheckInterval {
		return
	}
	addr.checkingFrozen = true
	m.group.Go(func() {
		for again := true; again; {
			err := handshake(m.ctx)
			netErr, ok := errors.AsType[net.Error](err)
			frozen := ok && netErr.Timeout()
			if wasFrozen := addr.frozen.Swap(frozen); (wasFrozen || frozen) && m.ctx.Err() == nil {
				m.recordResult(addr, err)
			}
			m.mu.Lock()
			again = frozen && addr.refs > 0 && m.isRunning()
			addr.checkingFrozen, addr.frozenCheckedAt = again, time.Now()
			m.mu.Unlock()
		}
	})
}

// dial makes a connection for a request. It gives up early where somebody else can be asked.
func (m *addrMonitor) dial(ctx context.Context, network, address string) (net.Conn, error) {
	m.mu.Lock()
	addr := m.addrs[address]
	m.mu.Unlock()
	st, ok := ctx.Value(requestStateKey{}).(*requestState)
	if addr == nil || !ok { // its route is just gone
		return m.dialer.DialContext(ctx, network, address)
	}
	return m.connect(ctx, network, address, addr, st.upstream.hasUntried.Load)
}

// errSlowDial says that another instance is asked, because this one lets wait.
var errSlowDial = &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}

// connect makes a connection, and notes whether one can be made. When it takes long, leave says whether to give up; otherwise it is
// asked for once more beside the first time, because what asks may have been lost.
func (m *addrMonitor) connect(ctx context.Context, network, address string, addr *upstreamAddr, giveUp func() bool) (net.Conn, error) {
	type dialResult struct {
		conn net.Conn
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan dialResult, 2)
	var group sync.WaitGroup
	dialOnce := func() {
		conn, err := m.dialer.DialContext(ctx, network, address)
		results <- dialResult{conn, err}
	}
	defer func() {
		cancel()
		group.Wait()
		close(results)
		for d := range results {
			if d.err == nil {
				_ = d.conn.Close() // the other one was quicker
			}
		}
	}()
	began := time.Now()
	group.Go(dialOnce)
	slow := time.NewTimer(max(slowDialThreshold, 2*time.Duration(addr.lastDialDuration.Load())))
	defer slow.Stop()
	for pending := 1; ; {
		select {
		case d := <-results:
			if pending--; d.err != nil && pending > 0 {
				continue
			}
			if d.err == nil {
				addr.lastDialDuration.Store(int64(time.Since(began)))
			}
			if ctx.Err() == nil { // else it is not known
				m.recordResult(addr, d.err)
			}
			return d.conn, d.err
		case <-slow.C:
			if giveUp() {
				m.recordResult(addr, errSlowDial)
				return nil, errSlowDial
			}
			group.Go(dialOnce)
			pending++
		}
	}
}

// recordResult notes whether an address was reached, and says so where that is news.
func (m *addrMonitor) recordResult(addr *upstreamAddr, err error) {
	if err == nil && addr.frozen.Load() {
		return
	}
	addr.unreachable.Store(err != nil)
	if err != nil {
		m.scheduleProbe(addr, 0)
	}
	if errors.Is(err, errSlowDial) || addr.loggedUnreachable.Swap(err != nil) == (err != nil) {
		return // of one that is slow it is found out at once
	}
	if err != nil {
		m.log.Warn("upstream cannot be reached, so it is chosen last", "addr", addr.address, "err", err)
		return
	}
	m.log.Info("upstream can be reached again", "addr", addr.address)
}

// close returns when nothing is tried any more.
func (m *addrMonitor) close() {
	m.mu.Lock()
	if m.cancel != nil {
		m.cancel()
	}
	for _, addr := range m.addrs {
		if addr.probeTimer != nil {
			addr.probeTimer.Stop()
		}
		addr.fastTransport.Close()
	}
	m.mu.Unlock()
	m.group.Wait()
}
