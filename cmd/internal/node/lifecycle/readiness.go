package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
	"holon/transport/wake"
)

// Faults is empty when the node can do its work, else what keeps it from it, by module.
func (s *State) Faults(ctx context.Context) map[string]error {
	faults := s.Host.Check(ctx)
	if !s.ready.Load() {
		faults["node"] = errors.New("the node is " + s.Stage())
	} else if since := s.DrainingSince(); !since.IsZero() {
		faults["node"] = fmt.Errorf("the node is draining since %s (holon undrain %s)", since.Format(time.RFC3339), s.Node)
	} else if what := s.Awaited(); what != "" {
		faults["node"] = fmt.Errorf("the node waits for %s: %s", what, s.joinState())
	}
	return faults
}

// joinState says what has come of --join.
func (s *State) joinState() string {
	w, seeds := s.Cluster, strings.Join(s.Settings.Config.Join, ", ")
	switch err := w.JoinError(); {
	case w.Joined():
		return fmt.Sprintf("it has joined %d of the nodes at %s (holon members; check --join, and the secret or certificate)", w.View().Peers(), seeds)
	case err != nil:
		return fmt.Sprintf("it has not joined %s: %v", seeds, err)
	default:
		return "it has not joined " + seeds + " yet"
	}
}

// Awaited says what a node with seeds needs of other nodes before it can serve, empty for nothing. Once it has had that, it needs nothing
// for good: if the loss of a module made its callers unready, a load balancer would have no node left for the other routes.
func (s *State) Awaited() string {
	if s.able.Load() {
		return ""
	}
	if !s.ready.Load() {
		return "its own start"
	}
	w := s.Cluster
	at := prospects{all: s.Settings.Program.Modules, placed: s.Host.Placed(), looking: !w.Joined() && !w.JoinAttempted(), joined: w.Joined(), view: w.View()}
	at.patient = time.Since(s.started)-s.took < patienceForPeers
	if r := s.Routes; r != nil {
		at.routes, at.keys = r.List(), r.HasKeys()
	}
	what := ""
	if w.HasSeeds() {
		what = at.awaited()
	}
	if what == "" {
		s.able.Store(true)
	}
	return what
}

const (
	// patienceForPeers is how long a node that could serve something waits for the rest that is on its way.
	patienceForPeers = 10 * time.Second
	// lookEvery is how often a node that waits looks again, and tellWaitAfter when it first logs that.
	lookEvery, tellWaitAfter = 100 * time.Millisecond, 3 * time.Second
)

// watchReadiness notes when the node becomes able to serve, whether or not a probe asks then, and logs a wait that lasts.
func (s *State) watchReadiness(ctx context.Context) {
	began, next := time.Now(), tellWaitAfter
	for what := s.Awaited(); what != ""; what = s.Awaited() {
		if time.Since(began) > next && s.ready.Load() {
			s.Log.Warn("not ready: this node cannot serve yet", "waits_for", what, "cluster", s.joinState())
			next += min(2*next, 10*time.Minute)
		}
		if wake.Sleep(ctx, lookEvery) != nil {
			return
		}
	}
	if next > tellWaitAfter {
		s.Log.Info("this node can serve now", "waited", time.Since(began).Round(time.Second).String())
	}
}

// prospects are what decides whether a node with seeds can serve.
type prospects struct {
	all    []modules.Module
	placed []string
	view   *cluster.View
	// looking says that the first attempt to join is under way, joined that a peer has answered, and patient that the node has just started.
	looking, joined, patient bool
	// routes and keys are those of the gateway, where one is placed.
	routes []gatewayfx.RouteState
	keys   bool
}

const gatewayModule = string(contract.Gateway)

func (p prospects) awaited() string {
	if len(p.placed) == len(p.all) {
		return ""
	}
	wanted := p.placed
	if p.here(gatewayModule) {
		wanted = p.behindGateway()
	}
	alone := len(wanted) == 0 || slices.ContainsFunc(p.routes, p.leadsOutside)
	absent := slices.DeleteFunc(p.withNeeds(wanted...), p.available)
	switch {
	case !alone && !slices.ContainsFunc(wanted, p.works):
		return "a node with " + strings.Join(absent, " or ")
	case !p.here(gatewayModule) && !p.hasCallers():
		return "a node with other modules, such as a gateway"
	case p.patient && (p.looking || p.joined && p.view.Peers() == 0):
		return "the answer of its seeds"
	case p.patient && slices.ContainsFunc(absent, p.starting):
		return strings.Join(slices.DeleteFunc(absent, func(m string) bool { return !p.starting(m) }), " and ") + " to start"
	case p.here(gatewayModule) && !p.keys && !p.here("user") && p.available("user") && (p.patient || !alone):
		return "the keys of access tokens, from module user"
	}
	return ""
}

// behindGateway are the modules that have routes. The registry does not count: it only lists what else there is.
func (p prospects) behindGateway() (names []string) {
	for _, m := range p.all {
		if (m.Surface != nil || m.HTTP != nil) && m.Name != gatewayModule && m.Name != "registry" {
			names = append(names, m.Name)
		}
	}
	return names
}

// leadsOutside reports whether a route can work without the program's own modules.
func (p prospects) leadsOutside(r gatewayfx.RouteState) bool {
	return r.Module == "" && !r.Handler && (r.Service == "" || p.available("registry"))
}

// withNeeds returns the modules and all that they need, as far as the program has them.
func (p prospects) withNeeds(names ...string) (found []string) {
	for next := slices.Clone(names); len(next) > 0; next = next[1:] {
		i := slices.IndexFunc(p.all, func(m modules.Module) bool { return m.Name == next[0] })
		if i >= 0 && !slices.Contains(found, next[0]) {
			found, next = append(found, next[0]), append(next, p.all[i].Needs...)
		}
	}
	slices.Sort(found)
	return found
}

func (p prospects) here(module string) bool { return slices.Contains(p.placed, module) }

func (p prospects) available(module string) bool {
	return p.here(module) || len(p.view.Instances(module)) > 0
}

// works reports whether a module and all that it needs are available.
func (p prospects) works(module string) bool {
	return !slices.ContainsFunc(p.withNeeds(module), func(m string) bool { return !p.available(m) })
}

// starting reports whether a node has a module that is not available.
func (p prospects) starting(module string) bool {
	return slices.ContainsFunc(p.view.Nodes, func(at cluster.Node) bool { _, has := at.Module(module); return has })
}

// hasCallers reports whether work can reach a node without a gateway. Replicas of this node bring none: with a wrong --join or secret
// they meet only each other.
func (p prospects) hasCallers() bool {
	if !slices.ContainsFunc(p.all, func(m modules.Module) bool { return m.Name == gatewayModule }) {
		return true // the program's work begins in its modules
	}
	return slices.ContainsFunc(p.view.Nodes, func(at cluster.Node) bool {
		return slices.ContainsFunc(at.Modules, func(m cluster.ModuleState) bool { return m.Name != admin.NodeContract.Module && !p.here(m.Name) })
	})
}
