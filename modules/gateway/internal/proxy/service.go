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
	name    string
	carrier *carrier
	log     *slog.Logger
	budget  balance.Budget

	// adapted is there for a module that is a handler.
	adapted *adapted

	retried, ejected atomic.Uint64

	// group counts the instances of all versions: each may stand for another.
	group    balance.Group
	updating sync.Mutex // held while the members change
	// lines are those of the members that are being made.
	lines map[string]*line
	// guard is that of the members that are made next, nil for none.
	guard   *balance.Guard
	members atomic.Pointer[members]
}

// adapted is a module that is a handler: it may run in this process, and on other nodes.
type adapted struct {
	// version is that of the handler in this process.
	module, version string
	handlers        *adapter.Adapter
	// trust has other nodes believe who asks; nil where nobody wants proof.
	trust *trust.PeerAuth
	// leaving is for instances that are chosen last: what meets a connection that is being closed may have run.
	leaving *http.Transport
}

// hereID is the handler of this process among the targets.
const hereID = "here"

// newService returns the service of a route without instances.
func newService(name string, p *pool, log *slog.Logger) *Service {
	s := &Service{name: name, carrier: newCarrier(p), log: log}
	s.members.Store(&members{replaced: make(chan struct{})})
	return s
}

// pick chooses an instance: a version by its share, then the less busy of two. Where a version has none left, the others
// are asked, and ejected instances at the very last. The URL is nil for none.
func (s *Service) pick(repeatable bool, tried []*balance.Entry) (balance.Attempt, *url.URL) {
	m := s.members.Load()
	if m.guard == nil {
		e, at := m.pick(repeatable, tried)
		return balance.Attempt{Entry: e}, at
	}
	for {
		a := m.guard.Pick(m.versions, repeatable, tried)
		if a.Entry == nil {
			return a, nil
		}
		if at := m.at[a.Instance().ID]; at != nil {
			return a, at
		}
		a.Done(balance.Unknown) // the members are changing
		tried = append(slices.Clip(tried), a.Entry)
	}
}

// update exchanges the instances for those of the targets that the route chooses. What is known of one stays as long as it is
// among them.
func (s *Service) update(r *routes.Compiled, all []routes.Target) {
	s.updating.Lock()
	defer s.updating.Unlock()
	before, next := s.members.Load(), &members{at: make(map[string]*url.URL), guard: s.guard, replaced: make(chan struct{})}
	if s.adapted != nil {
		own := routes.Target{ID: hereID, Version: s.adapted.version}
		with, _ := r.ChooseTargets(append(slices.Clone(all), own))
		next.here = slices.Contains(with, own)
		all = slices.DeleteFunc(with, func(t routes.Target) bool { return t.ID == hereID })
	}
	chosen, shares := r.ChooseTargets(all)
	switch {
	case len(chosen) > 0 || next.here:
	case s.adapted != nil && r.Version != "":
		next.why = "module " + r.Service + " runs nowhere in version " + r.Version
	case s.adapted != nil:
		next.why = "module " + r.Service + " runs nowhere"
	case len(all) > 0:
		next.why = "none of its instances is of version " + r.Version
	}
	next.lines = s.linesTo(chosen)
	next.plain = next.lines != nil && !slices.ContainsFunc(chosen, func(t routes.Target) bool { return t.URL.Scheme != "http" })
	texts := make(map[string][]string)
	for _, t := range chosen {
		next.at[t.ID] = t.URL
		texts[t.Version] = append(texts[t.Version], balance.Instance{ID: t.ID, Addr: t.URL.Host, Draining: t.LastResort}.String())
	}
	s.lines = next.lines
	for _, share := range shares {
		set := before.set(share.Version)
		if set == nil {
			set = s.newSet(share.Version)
		}
		set.Update(texts[share.Version]) // they were made just now, and can be read
		next.versions = append(next.versions, balance.Share{Version: share.Version, Weight: share.Weight, Set: set})
		if share.Weight > 0 {
			next.total += len(texts[share.Version])
		}
	}
	if len(chosen) > 0 && next.total == 0 {
		next.why = "none of its instances is of a version that has a weight"
	}
	for _, v := range before.versions {
		if next.set(v.Version) == nil {
			v.Set.Update(nil)
		}
	}
	s.members.Store(next)
	s.release(before)
	close(before.replaced)
}

func (s *Service) newSet(version string) *balance.Set {
	of := func(balance.Instance) string { return version }
	return balance.NewSet(balance.Params{Factory: noEndpoint, Group: &s.group, Away: s.away, Version: of, Ejected: func(in balance.Instance, e time.Duration) {
		s.ejected.Add(1)
		s.log.Warn("upstream ejected, because requests to it failed", "route", s.name, "addr", in.Addr, "for", e)
		s.doubt(in.Addr, e/2) // no client is to find out that it has gone meanwhile
	}})
}

// away is called while the members change.
func (s *Service) away(in balance.Instance) *atomic.Bool {
	if n := s.lines[in.Addr]; n != nil {
		return &n.away
	}
	return nil
}

// noEndpoint is for a set that only chooses.
func noEndpoint(string) (endpoint.Endpoint, io.Closer, error) { return nil, nil, nil }

// guardBy gives the service another guard, or none for nil. The next update puts it to work.
func (s *Service) guardBy(g *balance.Guard) {
	s.updating.Lock()
	defer s.updating.Unlock()
	if s.guard != nil {
		s.guard.Follow(s, nil)
	}
	if s.guard = g; g != nil {
		g.Follow(s, func() []balance.Share { return s.members.Load().versions })
	}
}

// linesTo takes the ways to targets.
func (s *Service) linesTo(targets []routes.Target) map[string]*line {
	l := s.carrier.pool.lines
	if l == nil {
		return nil
	}
	taken := make(map[string]*line)
	for _, t := range targets {
		if taken[t.URL.Host] == nil {
			taken[t.URL.Host] = l.take(dialled(t.URL))
		}
	}
	return taken
}

// dialled is the address that net/http dials for a URL with a port.
func dialled(at *url.URL) string {
	if address, err := httpguts.PunycodeHostPort(at.Host); err == nil {
		return address
	}
	return at.Host
}

// release gives back what members have taken.
func (s *Service) release(m *members) {
	for _, n := range m.lines {
		s.carrier.pool.lines.leave(n)
	}
}

// leave ends that instances are tried for a service that no route has any more. Requests under way go on.
func (s *Service) leave() {
	s.guardBy(nil)
	s.updating.Lock()
	defer s.updating.Unlock()
	s.release(s.members.Load())
}

// doubt has an instance tried beside the requests after a while, because one has failed: it may have gone.
func (s *Service) doubt(host string, after time.Duration) {
	if n := s.members.Load().lines[host]; n != nil {
		s.carrier.pool.lines.doubt(n, after)
	}
}

// checkFrozen has a gRPC instance checked that has let a call wait.
func (s *Service) checkFrozen(at *url.URL) {
	if n, p := s.members.Load().lines[at.Host], s.carrier.pool; n != nil {
		p.lines.checkFrozen(n, func(ctx context.Context) error { return p.http2.greet(ctx, at) })
	}
}

// here reports whether requests are for this process: it takes them, and it is well or nobody else is.
func (s *Service) here() bool {
	live, well := s.serves()
	return live && (well || !s.othersAreWell())
}

// serves reports whether this process takes requests that go by the route, and whether it is well.
func (s *Service) serves() (live, well bool) {
	if s.adapted == nil || s.adapted.handlers == nil || !s.members.Load().here {
		return false, false
	}
	return s.adapted.handlers.Serves(s.adapted.module)
}

// live reports whether this process could be asked, well or not.
func (s *Service) live() bool {
	live, _ := s.serves()
	return live
}

// othersAreWell reports whether another node would be chosen gladly.
func (s *Service) othersAreWell() bool {
	return s.members.Load().anyServing(func(st balance.State) bool { return !st.Instance.Draining && st.Until.IsZero() })
}

// Instances returns what is known of each instance.
func (s *Service) Instances() []gateway.Instance {
	now, m := time.Now(), s.members.Load()
	out := s.ownInstance()
	for _, v := range m.versions {
		for _, st := range v.Set.States() {
			out = append(out, gateway.Instance{Address: m.address(st.Instance), Version: v.Version, Weight: v.Weight, Last: st.Instance.Draining, Away: st.Away,
				Pulled: m.guard.Pulled(v.Version), InFlight: st.InFlight, Failures: st.Failures, Breaker: breakerOf(st, now), Until: st.Until})
		}
	}
	return out
}

// ownInstance is this process as an instance, where it takes requests.
func (s *Service) ownInstance() []gateway.Instance {
	live, well := s.serves()
	if !live {
		return nil
	}
	return []gateway.Instance{{Address: "this node", Version: s.adapted.version, Here: true, Weight: 1, Last: !well, Breaker: gateway.Closed}}
}

func breakerOf(s balance.State, now time.Time) gateway.Breaker {
	switch {
	case s.Until.IsZero():
		return gateway.Closed
	case now.Before(s.Until):
		return gateway.Open
	default:
		return gateway.HalfOpen
	}
}

// none says why there is no instance.
func (s *Service) none() string {
	return cmp.Or(s.members.Load().why, noInstance)
}

const noInstance = "it has no instance"

// members are the instances of one moment.
type members struct {
	versions []balance.Share
	// replaced is closed when the service has a newer snapshot.
	replaced chan struct{}
	// guard chooses among the shares, which are those of the versions. Both are nil on a route without a guard.
	guard *balance.Guard
	// at is where instances are, by their ID.
	at map[string]*url.URL
	// total counts those that requests may go to.
	total int
	// here says that the handler of this process is one that the route chooses.
	here bool
	// lines are the ways to them, by their addresses; none to nodes.
	lines map[string]*line
	// plain says that none of them wants TLS.
	plain bool
	// why says why there is none, where the reason is not that there is none at all.
	why string
}

// pick is that of a service without a guard.
func (m *members) pick(repeatable bool, tried []*balance.Entry) (*balance.Entry, *url.URL) {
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
	for _, pick := range []func(*balance.Set, bool, []*balance.Entry) *balance.Entry{(*balance.Set).PickWell, (*balance.Set).Pick} {
		for i := range m.versions {
			v := m.versions[(first+i)%len(m.versions)]
			if v.Weight == 0 {
				continue
			}
			if e := pick(v.Set, repeatable, tried); e != nil && m.at[e.Instance().ID] != nil { // else it has gone this moment
				return e, m.at[e.Instance().ID]
			} else if e != nil {
				e.Done(balance.Unknown)
			}
		}
	}
	return nil, nil
}

// address is where an instance is, as far as it is still among the members.
func (m *members) address(in balance.Instance) string {
	if at := m.at[in.ID]; at != nil {
		return at.String()
	}
	return in.Addr
}

// anyServing reports whether match holds for an instance of a version that is meant to receive requests.
func (m *members) anyServing(match func(balance.State) bool) bool {
	return slices.ContainsFunc(m.versions, func(v balance.Share) bool {
		return v.Weight > 0 && !m.guard.Pulled(v.Version) && slices.ContainsFunc(v.Set.States(), match)
	})
}

func (m *members) set(name string) *balance.Set {
	for _, v := range m.versions {
		if v.Version == name {
			return v.Set
		}
	}
	return nil
}
