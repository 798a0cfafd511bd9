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
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/wake"
)

// ReadinessErrors returns the reasons why the node is not ready, by module. The key "node" is for the node as a whole. The map is empty if the
// node is ready.
//
// A load balancer acts on that result, but other nodes do not see it. So ReadinessErrors also announces the modules that a later release has
// locked out.
func (s *State) ReadinessErrors(ctx context.Context) map[string]error {
	faults := s.Host.Check(ctx)
	s.announceLockouts(faults)
	if !s.ready.Load() {
		faults["node"] = errors.New("the node is " + s.CurrentStep())
	} else if since := s.DrainingSince(); !since.IsZero() {
		faults["node"] = fmt.Errorf("the node is draining since %s (%s undrain %s)", since.Format(time.RFC3339), s.Settings.Program.CommandName(), s.Node)
	} else if missing := s.UnmetRequirement(); missing != "" {
		faults["node"] = fmt.Errorf("the node waits for %s: %s", missing, s.describeJoinAttempts())
	}
	return faults
}

// describeJoinAttempts describes the result of the attempts to join the addresses in --join.
func (s *State) describeJoinAttempts() string {
	c, seeds := s.Cluster, strings.Join(s.Settings.Config.Join, ", ")
	switch err := c.JoinError(); {
	case c.Joined():
		return fmt.Sprintf("it has joined %d of the nodes at %s (%s members; check --join, and the secret or certificate)", c.View().Peers(), seeds, s.Settings.Program.CommandName())
	case err != nil:
		return fmt.Sprintf("it has not joined %s: %v", seeds, err)
	default:
		return "it has not joined " + seeds + " yet"
	}
}

// UnmetRequirement describes what the node needs before it can serve, or returns "" if it needs nothing. A node that was started with --join
// may need modules on other nodes. Any other node only needs to finish its start.
//
// Once the result has been "", it stays "", even if a needed module is lost later. Otherwise one lost module would make all its
// callers unready, and the load balancer could not serve unrelated routes.
func (s *State) UnmetRequirement() string {
	if s.dependenciesMet.Load() {
		return ""
	}
	if !s.ready.Load() {
		return "its own start"
	}
	c := s.Cluster
	check := dependencyCheck{programModules: s.Settings.Program.Modules, localModules: s.Host.Placed(), joining: !c.Joined() && !c.JoinAttempted(), joined: c.Joined(), view: c.View()}
	check.justStarted = time.Since(s.startedAt)-s.startDuration < peerWaitTimeout
	if r := s.Routes; r != nil {
		check.routes, check.hasTokenKeys = r.List(), r.HasKeys()
	}
	missing := ""
	if c.HasSeeds() {
		missing = check.describeUnmetRequirement()
	}
	if missing == "" {
		s.dependenciesMet.Store(true)
	}
	return missing
}

const (
	// peerWaitTimeout limits how long a started node delays its readiness although it could already serve some routes. The delay gives
	// the nodes in --join time to respond, and their modules time to start.
	peerWaitTimeout = 10 * time.Second
	// readinessPollInterval is how often a waiting node checks its dependencies. firstWarningDelay is how long it waits before it logs
	// a warning.
	readinessPollInterval, firstWarningDelay = 100 * time.Millisecond, 3 * time.Second
)

// watchReadiness checks repeatedly whether the node has all that it needs to serve, and returns once it has. Meanwhile it logs
// warnings at growing intervals. This polling makes the node ready even if nobody requests /readyz.
func (s *State) watchReadiness(ctx context.Context) {
	began, nextWarning := time.Now(), firstWarningDelay
	for missing := s.UnmetRequirement(); missing != ""; missing = s.UnmetRequirement() {
		if time.Since(began) > nextWarning && s.ready.Load() {
			s.Log.Warn("not ready: this node cannot serve yet", "waits_for", missing, "cluster", s.describeJoinAttempts())
			nextWarning += min(2*nextWarning, 10*time.Minute)
		}
		if wake.Sleep(ctx, readinessPollInterval) != nil {
			return
		}
	}
	if nextWarning > firstWarningDelay {
		s.Log.Info("this node can serve now", "waited", time.Since(began).Round(time.Second).String())
	}
}

// dependencyCheck decides whether a node that joins a cluster can reach enough modules to serve.
type dependencyCheck struct {
	programModules []kernel.Module
	// localModules are the modules that run on this node.
	localModules []string
	view         *cluster.View
	// joining is true during the node's first attempt to join the cluster. joined is true once a peer has responded. justStarted is
	// true until peerWaitTimeout has passed since the start.
	joining, joined, justStarted bool
	// routes and hasTokenKeys describe this node's gateway, if it has one. The gateway needs the keys to verify access tokens.
	routes       []gatewaystatus.RouteState
	hasTokenKeys bool
}

const gatewayModule = string(contract.Gateway)

// describeUnmetRequirement describes what the node needs before it can serve, or returns "" if it needs nothing. A node with a gateway needs one
// working route. Any other node needs one module whose dependencies are available, and a peer that could call it.
func (c dependencyCheck) describeUnmetRequirement() string {
	if len(c.localModules) == len(c.programModules) {
		return ""
	}
	wanted := c.localModules
	if c.runsHere(gatewayModule) {
		wanted = c.modulesWithRoutes()
	}
	selfSufficient := len(wanted) == 0 || slices.ContainsFunc(c.routes, c.isUsableExternalRoute)
	absent := slices.DeleteFunc(c.modulesAndDependencies(wanted...), c.isAvailable)
	switch {
	case !selfSufficient && !slices.ContainsFunc(wanted, c.isAvailableWithDependencies):
		return "a node with " + strings.Join(absent, " or ")
	case !c.runsHere(gatewayModule) && !c.hasPotentialCaller():
		return "a node with other modules, such as a gateway"
	case c.justStarted && (c.joining || c.joined && c.view.Peers() == 0):
		return "a response from its seeds"
	case c.justStarted && slices.ContainsFunc(absent, c.isOnAnyNode):
		return strings.Join(slices.DeleteFunc(absent, func(m string) bool { return !c.isOnAnyNode(m) }), " and ") + " to start"
	case c.runsHere(gatewayModule) && !c.hasTokenKeys && !c.runsHere("user") && c.isAvailable("user") && (c.justStarted || !selfSufficient):
		return "the keys of access tokens, from module user"
	}
	return ""
}

// modulesWithRoutes returns the modules that the gateway routes to. It omits the registry, which only lists other services.
func (c dependencyCheck) modulesWithRoutes() (names []string) {
	for _, m := range c.programModules {
		if (m.Routes != nil || m.HTTP != nil) && m.Name != gatewayModule && m.Name != "registry" {
			names = append(names, m.Name)
		}
	}
	return names
}

// isUsableExternalRoute reports whether a gateway route can work while the program's modules are down. That is true of a route to an
// external service. If the route looks the service up by name, the registry module must still be available.
func (c dependencyCheck) isUsableExternalRoute(r gatewaystatus.RouteState) bool {
	return r.Module == "" && !r.Handler && (r.Service == "" || c.isAvailable("registry"))
}

// modulesAndDependencies returns the named modules and all their direct and indirect dependencies, sorted. It omits modules that the program
// does not have.
func (c dependencyCheck) modulesAndDependencies(names ...string) (found []string) {
	for next := slices.Clone(names); len(next) > 0; next = next[1:] {
		i := slices.IndexFunc(c.programModules, func(m kernel.Module) bool { return m.Name == next[0] })
		if i >= 0 && !slices.Contains(found, next[0]) {
			found, next = append(found, next[0]), append(next, c.programModules[i].Needs...)
		}
	}
	slices.Sort(found)
	return found
}

func (c dependencyCheck) runsHere(module string) bool { return slices.Contains(c.localModules, module) }

// isAvailable reports whether a module runs on this node or can be called on another.
func (c dependencyCheck) isAvailable(module string) bool {
	return c.runsHere(module) || len(c.view.Instances(module)) > 0
}

// isAvailableWithDependencies reports whether a module and all its direct and indirect dependencies can be called.
func (c dependencyCheck) isAvailableWithDependencies(module string) bool {
	return !slices.ContainsFunc(c.modulesAndDependencies(module), func(m string) bool { return !c.isAvailable(m) })
}

// isOnAnyNode reports whether any node has the module, even if the module is still starting there.
func (c dependencyCheck) isOnAnyNode(module string) bool {
	return slices.ContainsFunc(c.view.Nodes, func(at cluster.Node) bool { _, has := at.Module(module); return has })
}

// hasPotentialCaller reports whether some peer could send work to this node, which has no gateway. Only a peer with a module that this node
// lacks counts as a caller.
//
// That excludes replicas of this node. With a wrong --join or cluster secret, the replicas may have found only each other.
func (c dependencyCheck) hasPotentialCaller() bool {
	if !slices.ContainsFunc(c.programModules, func(m kernel.Module) bool { return m.Name == gatewayModule }) {
		return true // without a gateway, work originates in the modules themselves
	}
	return slices.ContainsFunc(c.view.Nodes, func(at cluster.Node) bool {
		return slices.ContainsFunc(at.Modules, func(m cluster.ModuleState) bool { return m.Name != admin.NodeContract.Module && !c.runsHere(m.Name) })
	})
}
