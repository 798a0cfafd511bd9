package lifecycle

import (
	"slices"
	"strings"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
)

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
