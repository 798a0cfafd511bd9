package proxy

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-kit/kit/endpoint"
	"golang.org/x/net/http/httpguts"

	"holon/modules/gateway"
	"holon/modules/gateway/internal/routes"
	"holon/transport/adapter"
	"holon/transport/balance"
	"holon/transport/trust"
)

// Service holds the instances that serve one route, with their load and health. It is safe for concurrent use. Requests read an
// immutable snapshot, which update replaces.
type Service struct {
	name      string
	keepAlive *keepAlivePolicy
	log       *slog.Logger
	budget    balance.Budget

	// handlerModule is nil unless the route leads to a handler module.
	handlerModule *handlerModule

	retries, ejections atomic.Uint64

	// group makes the limit on ejections apply across all versions, because any version can take the requests of another.
	group balance.Group
	mu    sync.Mutex // serializes updates, and guards nextAddrs and guard
	// nextAddrs are the addresses of the snapshot that update is building.
	nextAddrs map[string]*upstreamAddr
	// guard is the canary guard for the next snapshot. It may be nil.
	guard    *balance.Guard
	snapshot atomic.Pointer[instanceSnapshot]
}

// handlerModule describes a module that was made from an http.Handler. It may run in this process, on other nodes, or both.
type handlerModule struct {
	// version is the version of the module in this process.
	name, version string
	handlers      *adapter.Adapter
	// peerAuth signs the principal for other nodes. It is nil if nodes do not authenticate each other.
	peerAuth *trust.PeerAuth
	// drainingTransport opens a new connection for each request to a draining instance. If the instance closed a reused connection,
	// the gateway could not tell whether the handler had run.
	drainingTransport *http.Transport
}

// localInstanceID is the target ID that stands for the handler in this process.
const localInstanceID = "here"

// newService returns the service of a route without instances.
func newService(name string, p *connPool, log *slog.Logger) *Service {
	s := &Service{name: name, keepAlive: newKeepAlivePolicy(p), log: log}
	s.snapshot.Store(&instanceSnapshot{replaced: make(chan struct{})})
	return s
}

// pick chooses an instance that is not in tried: first a version by its weight, then the less busy of two instances. If that version
// has none left, it tries the other versions, and ejected instances last. The URL is nil if there is no instance.
func (s *Service) pick(repeatable bool, tried []*balance.Entry) (balance.Attempt, *url.URL) {
	m := s.snapshot.Load()
	if m.guard == nil {
		e, target := m.pick(repeatable, tried)
		return balance.Attempt{Entry: e}, target
	}
	for {
		a := m.guard.Pick(m.versions, repeatable, tried)
		if a.Entry == nil {
			return a, nil
		}
		if target := m.urls[a.Instance().ID]; target != nil {
			return a, target
		}
		a.Done(balance.Unknown) // an update has just added or removed the instance
		tried = append(slices.Clip(tried), a.Entry)
	}
}

// update replaces the service's instances with the targets that the route selects from all. An instance that stays keeps its state.
func (s *Service) update(r *routes.Compiled, all []routes.Target) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, next := s.snapshot.Load(), &instanceSnapshot{urls: make(map[string]*url.URL), guard: s.guard, replaced: make(chan struct{})}
	if s.handlerModule != nil {
		local := routes.Target{ID: localInstanceID, Version: s.handlerModule.version}
		withLocal, _ := r.ChooseTargets(append(slices.Clone(all), local))
		next.includesLocal = slices.Contains(withLocal, local)
		all = slices.DeleteFunc(withLocal, func(t routes.Target) bool { return t.ID == localInstanceID })
	}
	chosen, shares := r.ChooseTargets(all)
	switch {
	case len(chosen) > 0 || next.includesLocal:
	case s.handlerModule != nil && r.Version != "":
		next.emptyReason = "module " + r.Service + " runs nowhere in version " + r.Version
	case s.handlerModule != nil:
		next.emptyReason = "module " + r.Service + " runs nowhere"
	case len(all) > 0:
		next.emptyReason = "none of its instances is of version " + r.Version
	}
	next.addrs = s.acquireAddrs(chosen)
	next.allPlaintext = next.addrs != nil && !slices.ContainsFunc(chosen, func(t routes.Target) bool { return t.URL.Scheme != "http" })
	instancesByVersion := make(map[string][]string)
	for _, t := range chosen {
		next.urls[t.ID] = t.URL
		instancesByVersion[t.Version] = append(instancesByVersion[t.Version], balance.Instance{ID: t.ID, Addr: t.URL.Host, Draining: t.LastResort}.String())
	}
	s.nextAddrs = next.addrs
	for _, share := range shares {
		set := before.versionSet(share.Version)
		if set == nil {
			set = s.newSet(share.Version)
		}
		set.Update(instancesByVersion[share.Version]) // cannot fail: the strings come from Instance.String
		next.versions = append(next.versions, balance.Share{Version: share.Version, Weight: share.Weight, Set: set})
		if share.Weight > 0 {
			next.eligibleCount += len(instancesByVersion[share.Version])
		}
	}
	if len(chosen) > 0 && next.eligibleCount == 0 {
		next.emptyReason = "none of its instances is of a version that has a weight"
	}
	for _, v := range before.versions {
		if next.versionSet(v.Version) == nil {
			v.Set.Update(nil)
		}
	}
	s.snapshot.Store(next)
	s.releaseAddrs(before)
	close(before.replaced)
}

// newSet returns an empty set for the instances of one version.
func (s *Service) newSet(version string) *balance.Set {
	versionFunc := func(balance.Instance) string { return version }
	return balance.NewSet(balance.Params{Factory: noEndpoint, Group: &s.group, Away: s.unreachableFlag, Version: versionFunc, Ejected: func(in balance.Instance, duration time.Duration) {
		s.ejections.Add(1)
		s.log.Warn("upstream ejected, because requests to it failed", "route", s.name, "addr", in.Addr, "for", duration)
		s.scheduleProbe(in.Addr, duration/2) // so that a probe, not a client's request, finds out if the instance is gone
	}})
}

// unreachableFlag returns the flag that the address monitor keeps for an instance, or nil. The sets call it during update, which holds
// mu.
func (s *Service) unreachableFlag(in balance.Instance) *atomic.Bool {
	if addr := s.nextAddrs[in.Addr]; addr != nil {
		return &addr.unreachable
	}
	return nil
}

// noEndpoint is the factory for sets that only pick instances. The proxy opens its own connections.
func noEndpoint(string) (endpoint.Endpoint, io.Closer, error) { return nil, nil, nil }

// setGuard replaces the canary guard, which takes effect with the next update. g may be nil.
func (s *Service) setGuard(g *balance.Guard) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.guard != nil {
		s.guard.Follow(s, nil)
	}
	if s.guard = g; g != nil {
		g.Follow(s, func() []balance.Share { return s.snapshot.Load().versions })
	}
}

// acquireAddrs registers the targets with the address monitor, and returns their addresses by host. It returns nil for a handler
// module, whose nodes are not monitored here.
func (s *Service) acquireAddrs(targets []routes.Target) map[string]*upstreamAddr {
	monitor := s.keepAlive.pool.monitor
	if monitor == nil {
		return nil
	}
	addrs := make(map[string]*upstreamAddr)
	for _, t := range targets {
		if addrs[t.URL.Host] == nil {
			addrs[t.URL.Host] = monitor.acquire(dialAddress(t.URL))
		}
	}
	return addrs
}

// dialAddress returns the address that net/http dials for a URL with a port.
func dialAddress(target *url.URL) string {
	if address, err := httpguts.PunycodeHostPort(target.Host); err == nil {
		return address
	}
	return target.Host
}

// releaseAddrs undoes acquireAddrs for a snapshot.
func (s *Service) releaseAddrs(m *instanceSnapshot) {
	for _, addr := range m.addrs {
		s.keepAlive.pool.monitor.release(addr)
	}
}

// close detaches a service that no route uses any more from its guard and from the address monitor. Requests in flight continue.
func (s *Service) close() {
	s.setGuard(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseAddrs(s.snapshot.Load())
}

// scheduleProbe has the address monitor probe a host after a delay. Call it when a request to the host has failed.
func (s *Service) scheduleProbe(host string, after time.Duration) {
	if addr := s.snapshot.Load().addrs[host]; addr != nil {
		s.keepAlive.pool.monitor.scheduleProbe(addr, after)
	}
}

// checkFrozen starts a freeze check of a gRPC instance that was slow to respond.
func (s *Service) checkFrozen(target *url.URL) {
	if addr, p := s.snapshot.Load().addrs[target.Host], s.keepAlive.pool; addr != nil {
		p.monitor.checkFrozen(addr, func(ctx context.Context) error { return p.http2.checkHandshake(ctx, target) })
	}
}

// prefersLocal reports whether a request should go to the handler in this process. That is so if the handler is running, and either it
// is healthy or no remote instance is.
func (s *Service) prefersLocal() bool {
	live, healthy := s.localState()
	return live && (healthy || !s.hasHealthyRemote())
}

// localState reports whether the handler in this process serves the route, and whether it is healthy.
func (s *Service) localState() (live, healthy bool) {
	if s.handlerModule == nil || s.handlerModule.handlers == nil || !s.snapshot.Load().includesLocal {
		return false, false
	}
	return s.handlerModule.handlers.State(s.handlerModule.name)
}

// servesLocally reports whether the handler in this process serves the route, healthy or not.
func (s *Service) servesLocally() bool {
	live, _ := s.localState()
	return live
}

// hasHealthyRemote reports whether an instance on another node is neither draining nor ejected.
func (s *Service) hasHealthyRemote() bool {
	return s.snapshot.Load().anyServing(func(st balance.State) bool { return !st.Instance.Draining && st.Until.IsZero() })
}

// Instances returns the state of each instance, for status output.
func (s *Service) Instances() []gateway.Instance {
	now, m := time.Now(), s.snapshot.Load()
	var out []gateway.Instance
	if live, healthy := s.localState(); live {
		out = append(out, gateway.Instance{Address: "this node", Version: s.handlerModule.version, Here: true, Weight: 1, Last: !healthy, Breaker: gateway.Closed})
	}
	for _, v := range m.versions {
		for _, st := range v.Set.States() {
			out = append(out, gateway.Instance{Address: m.address(st.Instance), Version: v.Version, Weight: v.Weight, Last: st.Instance.Draining, Away: st.Away,
				Pulled: m.guard.Pulled(v.Version), InFlight: st.InFlight, Failures: st.Failures, Breaker: breakerState(st, now), Until: st.Until})
		}
	}
	return out
}

func breakerState(s balance.State, now time.Time) gateway.Breaker {
	switch {
	case s.Until.IsZero():
		return gateway.Closed
	case now.Before(s.Until):
		return gateway.Open
	default:
		return gateway.HalfOpen
	}
}

// noInstanceReason explains why the service has no instance.
func (s *Service) noInstanceReason() string {
	return cmp.Or(s.snapshot.Load().emptyReason, reasonNoInstance)
}

const reasonNoInstance = "it has no instance"

// instanceSnapshot is the immutable list of a service's instances at one moment.
type instanceSnapshot struct {
	versions []balance.Share
	// replaced is closed when the service has a newer snapshot.
	replaced chan struct{}
	// guard picks among the versions. It is nil on a route without a canary guard.
	guard *balance.Guard
	// urls maps the ID of each instance to its URL.
	urls map[string]*url.URL
	// eligibleCount is the number of instances whose version has a weight above 0.
	eligibleCount int
	// includesLocal is true if the route selects the version of the handler in this process.
	includesLocal bool
	// addrs maps the host of each instance to its monitored address. It is nil for a handler module.
	addrs map[string]*upstreamAddr
	// allPlaintext is true if the instances belong to an outside service and none of them uses TLS.
	allPlaintext bool
	// emptyReason explains why the route cannot use any instance. It is "" if there is one, or if an outside service has none at all.
	emptyReason string
}

// pick implements Service.pick for a route without a guard.
func (m *instanceSnapshot) pick(repeatable bool, tried []*balance.Entry) (*balance.Entry, *url.URL) {
	var sum int
	for _, v := range m.versions {
		sum += v.Weight
	}
	if sum == 0 {
		return nil, nil
	}
	first := 0
	for at := rand.IntN(sum); at >= m.versions[first].Weight; first++ {
		at -= m.versions[first].Weight
	}
	for _, pick := range []func(*balance.Set, bool, []*balance.Entry) *balance.Entry{(*balance.Set).PickHealthy, (*balance.Set).Pick} {
		for i := range m.versions {
			v := m.versions[(first+i)%len(m.versions)]
			if v.Weight == 0 {
				continue
			}
			// without a URL, an update has just added or removed the instance
			if e := pick(v.Set, repeatable, tried); e != nil && m.urls[e.Instance().ID] != nil {
				return e, m.urls[e.Instance().ID]
			} else if e != nil {
				e.Done(balance.Unknown)
			}
		}
	}
	return nil, nil
}

// address returns the URL of an instance, or only its host and port if the instance is not in this snapshot.
func (m *instanceSnapshot) address(in balance.Instance) string {
	if at := m.urls[in.ID]; at != nil {
		return at.String()
	}
	return in.Addr
}

// anyServing reports whether match holds for an instance of a version that is meant to receive requests.
func (m *instanceSnapshot) anyServing(match func(balance.State) bool) bool {
	return slices.ContainsFunc(m.versions, func(v balance.Share) bool {
		return v.Weight > 0 && !m.guard.Pulled(v.Version) && slices.ContainsFunc(v.Set.States(), match)
	})
}

// versionSet returns the set of a version, or nil.
func (m *instanceSnapshot) versionSet(name string) *balance.Set {
	for _, v := range m.versions {
		if v.Version == name {
			return v.Set
		}
	}
	return nil
}
