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
	"holon/transport/runtime/wake"
)

const (
	// slowDialThreshold is the least time after which a dial counts as slow. connect then gives up or starts a second dial.
	slowDialThreshold = 250 * time.Millisecond
	// maxConcurrentProbes limits how many addresses are probed at once. Further probes wait.
	maxConcurrentProbes = 256
	// minFreezeCheckInterval limits how often the gateway checks whether an upstream's process hangs. After a check has found the
	// upstream responsive, the next check waits at least this long.
	minFreezeCheckInterval = 5 * time.Second
)

// probeBackoff spaces the probes of an address that stays unreachable.
var probeBackoff = wake.Backoff{Min: time.Second, Max: 10 * time.Second}

// addrMonitor dials upstream addresses, and tracks which of them accept connections. The load balancer picks an unreachable address
// last, so that clients do not wait for a machine that is gone. The monitor dials a new or failed address in the background, with
// backoff, until it connects. Unlike a health check, it sends nothing to an address that works.
type addrMonitor struct {
	dialer *net.Dialer
	log    *slog.Logger

	probeSlots chan struct{}

	mu    sync.Mutex
	addrs map[string]*upstreamAddr
	// ctx bounds the monitor's background dials. It is nil before start, and is canceled by close.
	ctx    context.Context
	cancel context.CancelFunc
	group  sync.WaitGroup
}

// upstreamAddr records whether one upstream address is reachable. Services that use the same address and connection pool share one
// upstreamAddr.
type upstreamAddr struct {
	address string
	// unreachable is true if the last dial to the address failed or was slow. It is also true for a new address, until the first test
	// dial has succeeded.
	unreachable atomic.Bool
	// frozen is true if the upstream accepts connections but sends nothing on them.
	frozen atomic.Bool
	// loggedUnreachable is true if the last log message about the address reported it as unreachable.
	loggedUnreachable atomic.Bool
	// lastDialDuration is how long the last successful dial took, in nanoseconds.
	lastDialDuration atomic.Int64

	// fastTransport is the lightweight HTTP/1.1 client that sends simple requests to this address, and keeps their idle connections.
	fastTransport *http1.Transport

	// refs is the reference count: how many instance lists contain the address. addrMonitor.mu guards this field and the following
	// fields.
	refs int
	// probeTimer is set while a background test dial to the address is scheduled or running. failedProbes counts the test dials that
	// have failed in a row.
	probeTimer   *time.Timer
	failedProbes int
	// checkingFrozen is true while the monitor tests whether the upstream's process hangs. frozenCheckedAt is when the last such test
	// ended.
	checkingFrozen  bool
	frozenCheckedAt time.Time
}

func newAddrMonitor(d *net.Dialer, log *slog.Logger) *addrMonitor {
	return &addrMonitor{dialer: d, log: log, probeSlots: make(chan struct{}, maxConcurrentProbes), addrs: make(map[string]*upstreamAddr)}
}

// start begins the background dials that test whether upstream addresses are reachable. They must not run earlier, because the dialer
// may not yet have the list of forbidden addresses.
func (m *addrMonitor) start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ctx, m.cancel = context.WithCancel(context.Background())
	for _, addr := range m.addrs {
		m.scheduleFirstProbe(addr)
	}
}

// scheduleFirstProbe schedules a background dial to test a new address. The address counts as unreachable until that dial succeeds.
// The caller holds mu.
func (m *addrMonitor) scheduleFirstProbe(addr *upstreamAddr) {
	if m.isRunning() {
		addr.unreachable.Store(true)
		m.startProbeTimer(addr, 0)
	}
}

func (m *addrMonitor) isRunning() bool { return m.ctx != nil && m.ctx.Err() == nil }

// acquire returns the shared state of an address. The caller must call release when it no longer uses the address.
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
		m.scheduleFirstProbe(addr)
	}
	addr.refs++
	return addr
}

// release drops one reference to an address. When no reference is left, it stops probing the address and closes the idle connections
// of its fastTransport.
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

// scheduleProbe probes an address after delay, unless a probe is already scheduled.
func (m *addrMonitor) scheduleProbe(addr *upstreamAddr, delay time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if addr.refs > 0 && addr.probeTimer == nil && m.isRunning() {
		m.startProbeTimer(addr, delay)
	}
}

// startProbeTimer schedules a background test dial to an address, without checking whether such a dial is already scheduled. The
// caller holds mu.
func (m *addrMonitor) startProbeTimer(addr *upstreamAddr, delay time.Duration) {
	addr.probeTimer = time.AfterFunc(delay, func() { m.probe(addr) })
}

// probe dials an address once, and schedules another probe if the dial fails.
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
		_ = conn.Close() // only the dial mattered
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

// checkUnresponsive checks in the background whether the process of a slow upstream hangs. The kernel still accepts connections for a
// hung process, so a dial is not enough. handshake must open a connection and wait for the upstream to send something. While handshake
// times out, the check is repeated and the load balancer picks the address last.
func (m *addrMonitor) checkUnresponsive(addr *upstreamAddr, handshake func(context.Context) error) {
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

// dial opens a connection for a request. It abandons a slow dial if the request has another instance to try.
func (m *addrMonitor) dial(ctx context.Context, network, address string) (net.Conn, error) {
	m.mu.Lock()
	addr := m.addrs[address]
	m.mu.Unlock()
	st, ok := ctx.Value(requestStateKey{}).(*requestState)
	if addr == nil || !ok { // the address has just been removed from its route, or the dial is not for a request
		return m.dialer.DialContext(ctx, network, address)
	}
	return m.connect(ctx, network, address, addr, st.upstream.hasUntried.Load)
}

// errSlowDial means that a slow dial was abandoned in favor of another instance.
var errSlowDial = &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}

// connect dials an address, and records whether it was reachable. If the dial is slow, giveUp decides what happens. On true, connect
// fails with errSlowDial. On false, it starts a second dial in parallel, because the first SYN packet may have been lost.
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
				_ = d.conn.Close() // the other dial won, or the result is no longer wanted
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
			if ctx.Err() == nil { // a canceled dial proves nothing about the address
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

// recordResult records whether an address was reached, schedules a probe if it was not, and logs each change.
func (m *addrMonitor) recordResult(addr *upstreamAddr, err error) {
	if err == nil && addr.frozen.Load() {
		return
	}
	addr.unreachable.Store(err != nil)
	if err != nil {
		m.scheduleProbe(addr, 0)
	}
	if errors.Is(err, errSlowDial) || addr.loggedUnreachable.Swap(err != nil) == (err != nil) {
		return // a slow dial is not logged, because the probe that follows decides
	}
	if err != nil {
		m.log.Warn("upstream cannot be reached, so it is chosen last", "addr", addr.address, "err", err)
		return
	}
	m.log.Info("upstream can be reached again", "addr", addr.address)
}

// close stops the background dials and waits for them. It also closes the idle connections in each address's fastTransport.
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
