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
	params      RemoteParams
	modules     map[string]*remoteModule
	retryBudget balance.Budget
	metrics     *remoteMetrics
	peers       *peerPool

	// mu guards stops, which end the following of each module's instances.
	mu    sync.Mutex
	stops []func()
}

// remoteModule is one module on other nodes.
type remoteModule struct {
	name string
	// major is that of the contract, majors those of its methods.
	major  int
	majors map[string]int
	set    *balance.Set
	// guard is nil for a module that has none.
	guard *balance.Guard
}

// pick chooses the instance for a call. A guard steers the calls of methods. What is sent raw, such as events, passes it by.
func (m *remoteModule) pick(out *outgoingCall, tried []*balance.Entry) balance.Attempt {
	if m.guard == nil || out.local == nil {
		return balance.Attempt{Entry: m.set.PickFor(out.affinityKey, out.repeatable, tried)}
	}
	return m.guard.Pick(m.set.Shares(), out.repeatable, tried)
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
	r := &Remote{params: p, modules: make(map[string]*remoteModule), metrics: m, peers: newPeerPool(p.Dial)}
	for _, c := range p.Modules {
		r.modules[c.Module] = r.newRemoteModule(c)
	}
	return r, nil
}

func (r *Remote) newRemoteModule(c contract.Contract) *remoteModule {
	m := &remoteModule{name: c.Module, major: c.Major, majors: methodMajors(c), guard: r.params.Guards.Module(c.Module)}
	p := balance.Params{Factory: r.peers.acquire, Self: r.params.Self, Ejected: r.reportEjection}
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
			r.params.Log.Warn("service discovery failed", "module", name, "err", err)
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

func (r *Remote) reportEjection(in balance.Instance, duration time.Duration) {
	r.metrics.ejections.Inc()
	r.params.Log.Warn("instance ejected, because calls to it failed", "instance", in.ID, "addr", in.Addr, "for", duration)
}

// State is what is known of a module's instance on another node.
type State struct {
	balance.State
	// Connected says that there is a connection. Only then is it known which Methods the node has of the module, sorted, and
	// in which Major version: that of this node where it has several.
	Connected bool
	Major     int
	Methods   []string
	// Failed is why no connection could be made last, nil where that went well or was not tried.
	Failed error
}

// States returns what is known of a module's instances on other nodes. It asks nobody.
func (r *Remote) States(module string) []State {
	m := r.modules[module]
	if m == nil {
		return nil
	}
	var out []State
	for _, known := range m.set.States() {
		s := State{State: known}
		if p := r.peers.find(known.Instance); p != nil {
			p.fillState(m, &s)
		}
		out = append(out, s)
	}
	return out
}

// Instances returns a module's instances on other nodes, and a channel that is closed when they may have changed.
func (r *Remote) Instances(module string) (_ []balance.Instance, changed <-chan struct{}) {
	m := r.modules[module]
	if m == nil {
		return nil, nil
	}
	changed = m.set.Changed()
	return m.set.Instances(), changed
}

// remoteMetrics count what happens to calls to other nodes beside how they end.
type remoteMetrics struct {
	ejections, repeats, waits prometheus.Counter
	waiting                   prometheus.Gauge
}

func newRemoteMetrics(r prometheus.Registerer) (*remoteMetrics, error) {
	m := &remoteMetrics{
		ejections: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "holon_instance_ejections_total", Help: "Times an instance was left alone for a while because calls to it failed.",
		}),
		repeats: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "holon_call_repeats_total", Help: "Calls that were made once more because their answer was lost.",
		}),
		waits: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "holon_call_waits_total", Help: "Calls that waited because no instance could be reached.",
		}),
		waiting: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "holon_calls_waiting", Help: "Calls that wait because no instance can be reached.",
		}),
	}
	for _, c := range []prometheus.Collector{m.ejections, m.repeats, m.waits, m.waiting} {
		if err := r.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}
