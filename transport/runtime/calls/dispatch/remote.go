package dispatch

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/go-kit/kit/sd"
	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/wire"
)

// [Remote] follows the cluster's go-kit instancer for each module, and keeps the instances in a balance.Set. The set picks two
// instances at random, and takes the instance with fewer calls in flight. Draining instances come last, and an instance that keeps
// failing is ejected. The gateway uses the same instancers and the same rules, which is why balance is a separate package.

// RemoteParams are the parameters of NewRemote.
type RemoteParams struct {
	// Self is the ID of this process: the node's name and the ID of this start, as "<node>~<boot>". Instances with this ID are never
	// called over the network.
	Self string
	// Instancer returns the service discovery for a module.
	Instancer func(module string) sd.Instancer
	// Modules are the contracts of the modules that may be called on other nodes, in the major versions that this binary uses.
	Modules []contract.Contract
	// Guards splits the calls to a module between its versions during a canary release. It may be nil. Version returns which version
	// of a module an instance runs.
	Guards  *balance.Guards
	Version func(module string, in balance.Instance) string
	// Patience is the maximum time that a call waits for an instance; 0 means 4 s. A call never waits for more than half of the time
	// until its deadline.
	Patience time.Duration
	// Dial opens the connection to an instance.
	Dial    func(context.Context, balance.Instance) (*wire.Conn, error)
	Log     *slog.Logger
	Metrics prometheus.Registerer
}

// Remote sends calls to modules on other nodes. It tracks their instances through service discovery, keeps one connection to each
// node, and picks an instance for each call (route.go).
type Remote struct {
	params      RemoteParams
	modules     map[string]*remoteModule
	retryBudget balance.Budget
	metrics     *remoteMetrics
	peers       *peerPool

	// mu guards stops, the functions that end each module's service discovery, so that concurrent calls of Stop run them only once.
	// Start fills stops without the lock, so Start must return before Stop is called.
	mu    sync.Mutex
	stops []func()
}

// remoteModule holds the instances of one module on other nodes.
type remoteModule struct {
	name string
	// major is the current major version of the contract. majors maps each method to the major versions that have it.
	major  int
	majors map[string][]int
	// digest returns the value that wire.Module.Digest has on a node with the same methods.
	digest func() string
	set    *balance.Set
	// guard splits the calls between the module's versions, and stops calling a version that fails. It is nil if the versions are not
	// compared.
	guard *balance.Guard
}

// pick chooses an instance that is not in tried. During a canary release, method calls are split between the module's versions. Other
// messages, such as batches of events, go to any version.
func (m *remoteModule) pick(out *outgoingCall, tried []*balance.Entry) balance.Attempt {
	if m.guard == nil || out.local == nil {
		return balance.Attempt{Entry: m.set.PickFor(out.affinityKey, out.repeatable, tried)}
	}
	return m.guard.Pick(m.set.Shares(), out.repeatable, tried)
}

// NewRemote returns a Remote, which has no instances until Start is called.
func NewRemote(p RemoteParams) (*Remote, error) {
	m, err := newRemoteMetrics(p.Metrics)
	if err != nil {
		return nil, fmt.Errorf("register metrics of calls to other nodes: %w", err)
	}
	if p.Patience == 0 {
		p.Patience = balance.MaxWait
	}
	peers := &peerPool{dial: p.Dial, stopping: make(chan struct{}), byKey: make(map[string]*peer)}
	r := &Remote{params: p, modules: make(map[string]*remoteModule), metrics: m, peers: peers}
	for _, c := range p.Modules {
		r.modules[c.Module] = r.newRemoteModule(c)
	}
	return r, nil
}

func (r *Remote) newRemoteModule(c contract.Contract) *remoteModule {
	m := &remoteModule{name: c.Module, major: c.Major, majors: majorVersionsByMethod(c), guard: r.params.Guards.Module(c.Module)}
	m.digest = sync.OnceValue(func() string { return shape.Digest(shape.CallsOf(c)) })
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

// Start subscribes to the service discovery of every module.
func (r *Remote) Start() {
	for name, m := range r.modules {
		r.stops = append(r.stops, m.set.Follow(r.params.Instancer(name), func(err error) {
			r.params.Log.Warn("service discovery failed", "module", name, "err", err)
		}))
	}
}

// Stop ends service discovery and closes the connections. Calls in flight fail.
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

// State describes a module's instance on another node, as this node sees it.
type State struct {
	balance.State
	// Connected is true if there is a usable connection to the node. Only then are Major and Methods set, from the node's handshake.
	// Methods is sorted. If the node offers several major versions, Major is the version that this node uses, or else the newest.
	Connected bool
	Major     int
	Methods   []string
	// Failed is the error of the last dial. It is nil if that dial succeeded, or if there was none.
	Failed error
}

// States returns the state of a module's instances on other nodes. It sends nothing over the network.
func (r *Remote) States(module string) []State {
	m := r.modules[module]
	if m == nil {
		return nil
	}
	var out []State
	for _, known := range m.set.States() {
		s := State{State: known}
		if p := r.peers.find(known.Instance); p != nil {
			p.addConnectionState(m, &s)
		}
		out = append(out, s)
	}
	return out
}

// Self returns the ID that this node's instances have on other nodes.
func (r *Remote) Self() string { return r.params.Self }

// Instances returns a module's instances on other nodes, and a channel that is closed when they may have changed.
func (r *Remote) Instances(module string) (_ []balance.Instance, changed <-chan struct{}) {
	m := r.modules[module]
	if m == nil {
		return nil, nil
	}
	changed = m.set.Changed()
	return m.set.Instances(), changed
}

// remoteMetrics counts the retries of calls, the waits for an instance, and the instances that were taken out of rotation for failing.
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
	return m, cmp.Or(r.Register(m.ejections), r.Register(m.repeats), r.Register(m.waits), r.Register(m.waiting))
}
