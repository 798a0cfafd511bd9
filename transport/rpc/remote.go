package rpc

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/go-kit/kit/sd"
	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/balance"
	"holon/transport/contract"
	"holon/transport/wire"
)

// RemoteParams are what reaching other nodes takes.
type RemoteParams struct {
	// Self is this process, "<node>~<boot>": it is not among the others.
	Self string
	// Instancer tells where a module runs.
	Instancer func(module string) sd.Instancer
	// Modules are those that may be called elsewhere, each in the major version that this binary speaks.
	Modules []contract.Contract
	// Guards has the guards of modules; nil guards none. Version returns the version of a guarded module on an instance.
	Guards  *balance.Guards
	Version func(module string, in balance.Instance) string
	// Patience is how long a call waits for an instance at most, and never for more than half of its time; 0 means 4 s.
	Patience time.Duration
	// Dial opens the connection to an instance.
	Dial    func(context.Context, balance.Instance) (*wire.Conn, error)
	Log     *slog.Logger
	Metrics prometheus.Registerer
}

// Remote reaches the instances of modules on other nodes: it follows where they are, keeps a connection to each, and
// chooses one for every call.
type Remote struct {
	params  RemoteParams
	modules map[string]*elsewhere
	budget  balance.Budget
	metrics *remoteMetrics
	peers   *peerPool

	// mu guards stops, which end the following of each module's instances.
	mu    sync.Mutex
	stops []func()
}

// elsewhere is one module on other nodes.
type elsewhere struct {
	name string
	// major is that of the contract, majors those of its methods.
	major  int
	majors map[string]int
	set    *balance.Set
	// guard is nil for a module that has none.
	guard *balance.Guard
}

// pick chooses the instance for a call. A guard steers the calls of methods. What is sent raw, such as events, passes it by.
func (m *elsewhere) pick(q *outgoing, tried []*balance.Entry) balance.Attempt {
	if m.guard == nil || q.home == nil {
		return balance.Attempt{Entry: m.set.PickFor(q.affinity, q.repeatable, tried)}
	}
	return m.guard.Pick(m.set.Shares(), q.repeatable, tried)
}

// NewRemote returns one that reaches nobody until Start.
func NewRemote(p RemoteParams) (*Remote, error) {
	m, err := newRemoteMetrics(p.Metrics)
	if err != nil {
		return nil, fmt.Errorf("register metrics of calls to other nodes: %w", err)
	}
	if p.Patience == 0 {
		p.Patience = balance.MaxWait
	}
	r := &Remote{params: p, modules: make(map[string]*elsewhere), metrics: m, peers: newPeerPool(p.Dial)}
	for _, c := range p.Modules {
		r.modules[c.Module] = r.newElsewhere(c)
	}
	return r, nil
}

func (r *Remote) newElsewhere(c contract.Contract) *elsewhere {
	m := &elsewhere{name: c.Module, major: c.Major, majors: majorsOf(c), guard: r.params.Guards.Module(c.Module)}
	p := balance.Params{Factory: r.peers.acquire, Self: r.params.Self, Ejected: r.ejected}
	if m.guard != nil {
		p.Version = func(in balance.Instance) string { return r.params.Version(c.Module, in) }
	}
	m.set = balance.NewSet(p)
	if m.guard != nil {
		m.guard.Follow(m, m.set.Shares)
	}
	return m
}

// Start begins to follow where modules run.
func (r *Remote) Start() {
	for name, m := range r.modules {
		r.stops = append(r.stops, m.set.Follow(r.params.Instancer(name), func(err error) {
			r.params.Log.Warn("service discovery", "module", name, "err", err)
		}))
	}
}

// Stop closes the connections. Calls that are under way on them fail.
func (r *Remote) Stop() {
	r.mu.Lock()
	stops := r.stops
	r.stops = nil
	r.mu.Unlock()
	if stops == nil {
		return
	}
	close(r.peers.stopping)
	var all sync.WaitGroup
	for _, stop := range stops {
		all.Go(stop)
	}
	all.Wait()
}

func (r *Remote) ejected(in balance.Instance, lasts time.Duration) {
	r.metrics.ejections.Inc()
	r.params.Log.Warn("instance ejected, because calls to it failed", "instance", in.ID, "addr", in.Addr, "for", lasts)
}
