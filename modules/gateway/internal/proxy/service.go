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

// Service is the instances that serve a route, with what is known of each. It is safe for concurrent use.
type Service struct {
	name      string
	keepAlive *keepAlivePolicy
	log       *slog.Logger
	budget    balance.Budget

	// handlerModule is there for a module that is a handler.
	handlerModule *handlerModule

	retries, ejections atomic.Uint64

	// group counts the instances of all versions: each may stand for another.
	group balance.Group
	mu    sync.Mutex // held while the members change
	// nextAddrs are those of the members that are being made.
	nextAddrs map[string]*upstreamAddr
	// guard is that of the members that are made next, nil for none.
	guard    *balance.Guard
	snapshot atomic.Pointer[instanceSnapshot]
}

// handlerModule is a module that is a handler: it may run in this process, and on other nodes.
type handlerModule struct {
	// version is that of the handler in this process.
	name, version string
	handlers      *adapter.Adapter
	// peerAuth has other nodes believe who asks; nil where nobody wants proof.
	peerAuth *trust.PeerAuth
	// drainingTransport is for instances that are chosen last: what meets a connection that is being closed may have run.
	drainingTransport *http.Transport
}

// localInstanceID is the handler of this process among the targets.
const localInstanceID = "here"

// newService returns the service of a route without instances.
func newService(name string, p *connPool, log *slog.Logger) *Service {
	s := &Service{name: name, keepAlive: newKeepAlivePolicy(p), log: log}
	s.snapshot.Store(&instanceSnapshot{replaced: make(chan struct{})})
	return s
}

// pick chooses an instance: a version by its share, then the less busy of two. Where a version has none left, the others
// are asked, and ejected instances at the very last. The URL is nil for none.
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
		a.Done(balance.Unknown) // the members are changing
		tried = append(slices.Clip(tried), a.Entry)
	}
}

// update exchanges the instances for those of the targets that the route chooses. What is known of one stays as long as it is
// among them.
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
		set.Update(instancesByVersion[share.Version]) // they were made just now, and can be read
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

func (s *Service) newSet(version string) *balance.Set {
	versionFunc := func(balance.Instance) string { return version }
	return balance.NewSet(balance.Params{Factory: noEndpoint, Group: &s.group, Away: s.unreachableFlag, Version: versionFunc, Ejected: func(in balance.Instance, duration time.Duration) {
		s.ejections.Add(1)
		s.log.Warn("upstream ejected, because requests to it failed", "route", s.name, "addr", in.Addr, "for", duration)
		s.scheduleProbe(in.Addr, duration/2) // no client is to find out that it has gone meanwhile
	}})
}

// unreachableFlag is called while the members change.
func (s *Service) unreachableFlag(in balance.Instance) *atomic.Bool {
	if addr := s.nextAddrs[in.Addr]; addr != nil {
		return &addr.unreachable
	}
	return nil
}

// noEndpoint is for a set that only chooses.
func noEndpoint(string) (endpoint.Endpoint, io.Closer, error) { return nil, nil, nil }

// setGuard gives the service another guard, or none for nil. The next update puts it to work.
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

// acquireAddrs takes the ways to targets.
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

// dialAddress is the address that net/http dials for a URL with a port.
func dialAddress(target *url.URL) string {
	if address, err := httpguts.PunycodeHostPort(target.Host); err == nil {
		return address
	}
	return target.Host
}

// releaseAddrs gives back what members have taken.
func (s *Service) releaseAddrs(m *instanceSnapshot) {
	for _, addr := range m.addrs {
		s.keepAlive.pool.monitor.release(addr)
	}
}

// close ends that instances are tried for a service that no route has any more. Requests under way go on.
func (s *Service) close() {
	s.setGuard(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseAddrs(s.snapshot.Load())
}

// scheduleProbe has an instance tried beside the requests after a while, because one has failed: it may have gone.
func (s *Service) scheduleProbe(host string, after time.Duration) {
	if addr := s.snapshot.Load().addrs[host]; addr != nil {
		s.keepAlive.pool.monitor.scheduleProbe(addr, after)
	}
}

// checkFrozen has a gRPC instance checked that has let a call wait.
func (s *Service) checkFrozen(target *url.URL) {
	if addr, p := s.snapshot.Load().addrs[target.Host], s.keepAlive.pool; addr != nil {
		p.monitor.checkFrozen(addr, func(ctx context.Context) error { return p.http2.checkHandshake(ctx, target) })
	}
}

// prefersLocal reports whether requests are for this process: it takes them, and it is well or nobody else is.
func (s *Service) prefersLocal() bool {
	live, healthy := s.localState()
	return live && (healthy || !s.hasHealthyRemote())
}

// localState reports whether this process takes requests that go by the route, and whether it is well.
func (s *Service) localState() (live, healthy bool) {
	if s.handlerModule == nil || s.handlerModule.handlers == nil || !s.snapshot.Load().includesLocal {
		return false, false
	}
	return s.handlerModule.handlers.Serves(s.handlerModule.name)
}

// servesLocally reports whether this process could be asked, well or not.
func (s *Service) servesLocally() bool {
	live, _ := s.localState()
	return live
}

// hasHealthyRemote reports whether another node would be chosen gladly.
func (s *Service) hasHealthyRemote() bool {
	return s.snapshot.Load().anyServing(func(st balance.State) bool { return !st.Instance.Draining && st.Until.IsZero() })
}

// Instances returns what is known of each instance.
func (s *Service) Instances() []gateway.Instance {
	now, m := time.Now(), s.snapshot.Load()
	out := s.localInstance()
	for _, v := range m.versions {
		for _, st := range v.Set.States() {
			out = append(out, gateway.Instance{Address: m.address(st.Instance), Version: v.Version, Weight: v.Weight, Last: st.Instance.Draining, Away: st.Away,
				Pulled: m.guard.Pulled(v.Version), InFlight: st.InFlight, Failures: st.Failures, Breaker: breakerState(st, now), Until: st.Until})
		}
	}
	return out
}

// localInstance is this process as an instance, where it takes requests.
func (s *Service) localInstance() []gateway.Instance {
	live, healthy := s.localState()
	if !live {
		return nil
	}
	return []gateway.Instance{{Address: "this node", Version: s.handlerModule.version, Here: true, Weight: 1, Last: !healthy, Breaker: gateway.Closed}}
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

// noInstanceReason says why there is no instance.
func (s *Service) noInstanceReason() string {
	return cmp.Or(s.snapshot.Load().emptyReason, reasonNoInstance)
}

const reasonNoInstance = "it has no instance"

// instanceSnapshot are the instances of one moment.
type instanceSnapshot struct {
	versions []balance.Share
	// replaced is closed when the service has a newer snapshot.
	replaced chan struct{}
	// guard chooses among the shares, which are those of the versions. Both are nil on a route without a guard.
	guard *balance.Guard
	// urls is where instances are, by their ID.
	urls map[string]*url.URL
	// eligibleCount counts those that requests may go to.
	eligibleCount int
	// includesLocal says that the handler of this process is one that the route chooses.
	includesLocal bool
	// addrs are the ways to them, by their addresses; none to nodes.
	addrs map[string]*upstreamAddr
	// allPlaintext says that none of them wants TLS.
	allPlaintext bool
	// emptyReason says why there is none, where the reason is not that there is none at all.
	emptyReason string
}

// pick is that of a service without a guard.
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
			if e := pick(v.Set, repeatable, tried); e != nil && m.urls[e.Instance().ID] != nil { // else it has gone this moment
				return e, m.urls[e.Instance().ID]
			} else if e != nil {
				e.Done(balance.Unknown)
			}
		}
	}
	return nil, nil
}

// address is where an instance is, as far as it is still among the members.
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

func (m *instanceSnapshot) versionSet(name string) *balance.Set {
	for _, v := range m.versions {
		if v.Version == name {
			return v.Set
		}
	}
	return nil
}
