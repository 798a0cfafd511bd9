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

	"holon/modules/gateway/internal/routes"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/trust"
)

// Service holds the instances that serve one route, with their load and health. It is safe for concurrent use. Requests read an
// immutable snapshot, which updateInstances replaces.
type Service struct {
	name      string
	keepAlive *keepAlivePolicy
	log       *slog.Logger
	budget    balance.Budget

	// handlerModule is set if the route leads to a module that is an http.Handler, and is nil otherwise.
	handlerModule *httpHandlerModule

	retries, ejections atomic.Uint64

	// group limits how many failing instances may be taken out of rotation at once. It spans all versions, because any version can
	// take the requests of another.
	group balance.Group
	mu    sync.Mutex // serializes updates, and guards nextAddrs and guard
	// nextAddrs holds the addresses of the new instance list while updateInstances builds that list.
	nextAddrs map[string]*upstreamAddr
	// guard takes traffic away from a version of the service that fails clearly more often than another version. It may be nil. A new
	// value takes effect at the next call of updateInstances.
	guard    *balance.Guard
	snapshot atomic.Pointer[instanceSnapshot]
}

// httpHandlerModule describes a module that was made from an http.Handler. It may run in this process, on other nodes, or both.
type httpHandlerModule struct {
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

// newService returns a Service for a route. The Service has no instances yet.
func newService(name string, p *connPool, log *slog.Logger) *Service {
	s := &Service{name: name, keepAlive: newKeepAlivePolicy(p), log: log}
	s.snapshot.Store(&instanceSnapshot{replaced: make(chan struct{})})
	return s
}

// pickInstance chooses an instance that is not in tried. It draws a version by weight, and then takes the less busy of two instances
// of that version. If the version has none left, it tries the other versions. Instances with an open circuit breaker come last. The
// URL is nil if there is no instance.
func (s *Service) pickInstance(repeatable bool, tried []*balance.Entry) (balance.Attempt, *url.URL) {
	m := s.snapshot.Load()
	if m.guard == nil {
		e, target := m.pickInstance(repeatable, tried)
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

// updateInstances replaces the service's instances. Of the given candidates, it uses those whose version the route allows. An instance
// that stays keeps its load and health state.
func (s *Service) updateInstances(r *routes.CompiledRoute, candidates []routes.Target) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, next := s.snapshot.Load(), &instanceSnapshot{urls: make(map[string]*url.URL), guard: s.guard, replaced: make(chan struct{})}
	if s.handlerModule != nil {
		local := routes.Target{ID: localInstanceID, Version: s.handlerModule.version}
		withLocal, _ := r.ChooseTargets(append(slices.Clone(candidates), local))
		next.includesLocal = slices.Contains(withLocal, local)
		candidates = slices.DeleteFunc(withLocal, func(t routes.Target) bool { return t.ID == localInstanceID })
	}
	chosen, shares := r.ChooseTargets(candidates)
	switch {
	case len(chosen) > 0 || next.includesLocal:
	case s.handlerModule != nil && r.Version != "":
		next.emptyReason = "module " + r.Service + " runs nowhere in version " + r.Version
	case s.handlerModule != nil:
		next.emptyReason = "module " + r.Service + " runs nowhere"
	case len(candidates) > 0:
		next.emptyReason = "none of its instances is of version " + r.Version
	}
	next.addrs = s.startMonitoringAddrs(chosen)
	next.allPlaintext = next.addrs != nil && !slices.ContainsFunc(chosen, func(t routes.Target) bool { return t.URL.Scheme != "http" })
	instancesByVersion := make(map[string][]string)
	for _, t := range chosen {
		next.urls[t.ID] = t.URL
		instancesByVersion[t.Version] = append(instancesByVersion[t.Version], balance.Instance{ID: t.ID, Addr: t.URL.Host, Draining: t.LastResort}.String())
	}
	s.nextAddrs = next.addrs
	for _, share := range shares {
		set := before.balancerForVersion(share.Version)
		if set == nil {
			set = s.newBalancer(share.Version)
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
		if next.balancerForVersion(v.Version) == nil {
			v.Set.Update(nil)
		}
	}
	s.snapshot.Store(next)
	s.stopMonitoringAddrs(before)
	close(before.replaced)
}

// newBalancer returns an empty load balancer for the instances of one version.
func (s *Service) newBalancer(version string) *balance.Set {
	versionFunc := func(balance.Instance) string { return version }
	return balance.NewSet(balance.Params{Factory: nopEndpointFactory, Group: &s.group, Away: s.unreachableFlag, Version: versionFunc, Ejected: func(in balance.Instance, duration time.Duration) {
		s.ejections.Add(1)
		s.log.Warn("upstream ejected, because requests to it failed", "route", s.name, "addr", in.Addr, "for", duration)
		s.scheduleProbe(in.Addr, duration/2) // so that a probe, not a client's request, finds out if the instance is gone
	}})
}

// unreachableFlag returns the flag that is true while an instance does not accept connections, or nil if the instance is not
// monitored. The load balancers call it during updateInstances, which holds mu.
func (s *Service) unreachableFlag(in balance.Instance) *atomic.Bool {
	if addr := s.nextAddrs[in.Addr]; addr != nil {
		return &addr.unreachable
	}
	return nil
}

// nopEndpointFactory creates nothing. balance.Set requires a factory for endpoints, but the proxy uses the set only to pick instances,
// and opens its own connections.
func nopEndpointFactory(string) (endpoint.Endpoint, io.Closer, error) { return nil, nil, nil }

// setCanaryGuard sets the component that takes traffic away from a failing version of the service. g may be nil. The change takes
// effect at the next call of updateInstances.
func (s *Service) setCanaryGuard(g *balance.Guard) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.guard != nil {
		s.guard.Follow(s, nil)
	}
	if s.guard = g; g != nil {
		g.Follow(s, func() []balance.Share { return s.snapshot.Load().versions })
	}
}

// startMonitoringAddrs starts to monitor whether the instances accept connections, and returns the monitored addresses by host. It
// returns nil for a module on other nodes, because the cluster monitors those.
func (s *Service) startMonitoringAddrs(targets []routes.Target) map[string]*upstreamAddr {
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

// stopMonitoringAddrs tells the address monitor that an old list of instances no longer needs its addresses.
func (s *Service) stopMonitoringAddrs(m *instanceSnapshot) {
	for _, addr := range m.addrs {
		s.keepAlive.pool.monitor.release(addr)
	}
}

// close releases a service that no route uses any more. The gateway stops checking whether its instances are reachable, and stops
// comparing the failure rates of its versions. Requests in flight continue.
func (s *Service) close() {
	s.setCanaryGuard(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopMonitoringAddrs(s.snapshot.Load())
}

// scheduleProbe schedules a background dial, which tests whether a host accepts connections. Call it when a request to the host has
// failed.
func (s *Service) scheduleProbe(host string, after time.Duration) {
	if addr := s.snapshot.Load().addrs[host]; addr != nil {
		s.keepAlive.pool.monitor.scheduleProbe(addr, after)
	}
}

// checkUnresponsive starts a background check of whether the process of a gRPC instance hangs. Call it when the instance was slow to
// respond.
func (s *Service) checkUnresponsive(target *url.URL) {
	if addr, p := s.snapshot.Load().addrs[target.Host], s.keepAlive.pool; addr != nil {
		p.monitor.checkUnresponsive(addr, func(ctx context.Context) error { return p.http2.checkHandshake(ctx, target) })
	}
}

// prefersLocalHandler reports whether a request should go to the module's http.Handler in this process. A running, healthy local
// handler is always preferred. An unhealthy local handler is used only if no remote instance is healthy.
func (s *Service) prefersLocalHandler() bool {
	live, healthy := s.localHandlerState()
	return live && (healthy || !s.hasHealthyRemoteInstance())
}

// localHandlerState reports whether the handler in this process serves the route, and whether it is healthy.
func (s *Service) localHandlerState() (live, healthy bool) {
	if s.handlerModule == nil || s.handlerModule.handlers == nil || !s.snapshot.Load().includesLocal {
		return false, false
	}
	return s.handlerModule.handlers.State(s.handlerModule.name)
}

// servesLocally reports whether the handler in this process serves the route, healthy or not.
func (s *Service) servesLocally() bool {
	live, _ := s.localHandlerState()
	return live
}

// hasHealthyRemoteInstance reports whether another node has a healthy instance. A healthy instance is not shutting down, and was not
// taken out of rotation for failing.
func (s *Service) hasHealthyRemoteInstance() bool {
	return s.snapshot.Load().anyServingInstance(func(st balance.State) bool { return !st.Instance.Draining && st.Until.IsZero() })
}

// Instances returns the state of each instance, for status output.
func (s *Service) Instances() []gatewaystatus.Instance {
	now, m := time.Now(), s.snapshot.Load()
	var out []gatewaystatus.Instance
	if live, healthy := s.localHandlerState(); live {
		out = append(out, gatewaystatus.Instance{Address: "this node", Version: s.handlerModule.version, Here: true, Weight: 1, Last: !healthy, Breaker: gatewaystatus.Closed})
	}
	for _, v := range m.versions {
		for _, st := range v.Set.States() {
			out = append(out, gatewaystatus.Instance{Address: m.address(st.Instance), Version: v.Version, Weight: v.Weight, Last: st.Instance.Draining, Away: st.Away,
				Pulled: m.guard.Pulled(v.Version), InFlight: st.InFlight, Failures: st.Failures, Breaker: breakerState(st, now), Until: st.Until})
		}
	}
	return out
}

func breakerState(s balance.State, now time.Time) gatewaystatus.Breaker {
	switch {
	case s.Until.IsZero():
		return gatewaystatus.Closed
	case now.Before(s.Until):
		return gatewaystatus.Open
	default:
		return gatewaystatus.HalfOpen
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
	// guard chooses the version for each request, and avoids a version that fails clearly more often than another. It is nil on a
	// route without that protection.
	guard *balance.Guard
	// urls maps the ID of each instance to its URL.
	urls map[string]*url.URL
	// eligibleCount is the number of instances whose version has a weight above 0.
	eligibleCount int
	// includesLocal is true if the module also runs in this process, in a version that the route allows.
	includesLocal bool
	// addrs maps the host of each instance to the state of its reachability. It is nil if the instances are holon nodes.
	addrs map[string]*upstreamAddr
	// allPlaintext is true if the instances belong to an outside service and none of them uses TLS.
	allPlaintext bool
	// emptyReason explains to clients why the route has no instance: its version settings exclude all instances, or its module runs
	// nowhere. In all other cases it is "", even if an external service has no instances.
	emptyReason string
}

// pickInstance chooses an instance that is not in tried, by the configured weights of the versions. It prefers healthy instances, and
// returns nil if none is left.
func (m *instanceSnapshot) pickInstance(repeatable bool, tried []*balance.Entry) (*balance.Entry, *url.URL) {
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
			// An instance has no URL here if a concurrent update has just added or removed it. Skip such an instance.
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

// anyServingInstance reports whether match returns true for any instance. It skips the versions that get no traffic, because their
// weight is 0 or they failed too often.
func (m *instanceSnapshot) anyServingInstance(match func(balance.State) bool) bool {
	return slices.ContainsFunc(m.versions, func(v balance.Share) bool {
		return v.Weight > 0 && !m.guard.Pulled(v.Version) && slices.ContainsFunc(v.Set.States(), match)
	})
}

// balancerForVersion returns the load balancer for the instances of a version, or nil.
func (m *instanceSnapshot) balancerForVersion(name string) *balance.Set {
	for _, v := range m.versions {
		if v.Version == name {
			return v.Set
		}
	}
	return nil
}
