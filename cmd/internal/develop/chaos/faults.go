package chaos

import (
	"fmt"
	"slices"
	"strings"

	"holon/cmd/internal/develop/chaos/inject"
	"holon/modules/runtime/kernel"
)

// The kinds of outages, which are faults that disturb a node or the network for some seconds. Package inject defines the other kinds
// of faults. noFaults is the value of --faults that injects nothing.
const (
	restartFault = "restart"
	killFault    = "kill"
	freezeFault  = "freeze"
	cutFault     = "cut"
	delayFault   = "delay"
	noFaults     = "none"
)

// faultKinds lists all kinds of faults, in the order in which they are tried to find a failure's cause. A kind that points to a more
// specific cause comes earlier.
var faultKinds = []string{inject.Repeat, inject.Reorder, restartFault, killFault, freezeFault, cutFault, delayFault}

// fault is a failure to inject, such as kill:order. Its target is a node, the network between two nodes (a/b), a subscriber or a
// method. A node is called "gateway" if it runs the gateway, and otherwise after its first module.
type fault struct{ kind, target string }

func (f fault) String() string { return f.kind + ":" + f.target }

// isInjectedByMiddleware reports whether the fault is middleware that repeats or reorders work during the whole test. Any other fault
// is a temporary outage of a node or the network.
func (f fault) isInjectedByMiddleware() bool {
	return f.kind == inject.Repeat || f.kind == inject.Reorder
}

func faultNames(faults []fault) []string {
	out := make([]string, len(faults))
	for i, f := range faults {
		out[i] = f.String()
	}
	return out
}

// modulesByNode lists the modules of each node, the gateway's node first.
type modulesByNode [][]string

// nodeIndex returns the index of the node that runs a module, or -1.
func (p modulesByNode) nodeIndex(module string) int {
	return slices.IndexFunc(p, func(node []string) bool { return slices.Contains(node, module) })
}

// spansNodes reports whether these modules are on more than one node.
func (p modulesByNode) spansNodes(modules ...string) bool {
	return slices.ContainsFunc(modules, func(m string) bool { return p.nodeIndex(m) != p.nodeIndex(modules[0]) })
}

// nodeName returns the name of the node that runs a module, as written in the flag --faults. A node is named "gateway" if it runs the
// gateway, and otherwise after its first module. The result is "" for an unknown module.
func (p modulesByNode) nodeName(module string) string {
	switch at := p.nodeIndex(module); at {
	case -1:
		return ""
	case 0:
		return "gateway"
	default:
		return p[at][0]
	}
}

// faultsOfKind returns all possible faults of one kind, such as one "kill" fault for each node. The gateway's node is never stopped,
// because every request would then fail and no failure would be recorded.
func (p modulesByNode) faultsOfKind(all []kernel.Module, kind string) (out []fault) {
	if (fault{kind: kind}).isInjectedByMiddleware() {
		for _, target := range inject.FaultTargets(all, kind) {
			out = append(out, fault{kind, target})
		}
		return out
	}
	for i, node := range p[1:] {
		if kind != cutFault && kind != delayFault {
			out = append(out, fault{kind, node[0]})
			continue
		}
		for _, other := range p[:i+1] {
			out = append(out, fault{kind, p.nodeName(other[0]) + "/" + node[0]})
		}
	}
	return out
}

// faultMatchesTarget reports whether a target, as the user writes it in --faults, selects the fault f.
func (p modulesByNode) faultMatchesTarget(f fault, target string) bool {
	if f.isInjectedByMiddleware() {
		return f.target == target || strings.HasPrefix(f.target, target+".")
	}
	ends := strings.Split(f.target, "/")
	for module := range strings.SplitSeq(target, "/") {
		at := slices.Index(ends, p.nodeName(module))
		if at < 0 {
			return false
		}
		ends = slices.Delete(ends, at, at+1)
	}
	return true
}

// selectFaults returns the faults that the values of --faults select. Without values it returns all faults.
func (p modulesByNode) selectFaults(all []kernel.Module, values []string) (selected []fault, _ error) {
	if slices.Equal(values, []string{noFaults}) {
		return nil, nil
	}
	if len(values) == 0 {
		values = slices.DeleteFunc(slices.Clone(faultKinds), func(kind string) bool { return len(p.faultsOfKind(all, kind)) == 0 })
	}
	for _, value := range values {
		kind, target, hasTarget := strings.Cut(strings.TrimSpace(value), ":")
		if !slices.Contains(faultKinds, kind) {
			return nil, fmt.Errorf("--faults %q: unknown kind of fault; use %s, or none alone", value, strings.Join(faultKinds, ", "))
		}
		possible := p.faultsOfKind(all, kind)
		named := slices.DeleteFunc(slices.Clone(possible), func(f fault) bool { return hasTarget && !p.faultMatchesTarget(f, target) })
		switch {
		case len(possible) == 0:
			return nil, fmt.Errorf("--faults %q: this program has no target for %s with this placement", value, kind)
		case len(named) == 0:
			return nil, fmt.Errorf("--faults %q: no such target; use %s", value, strings.Join(faultNames(possible), ", "))
		}
		selected = append(selected, slices.DeleteFunc(named, func(f fault) bool { return slices.Contains(selected, f) })...)
	}
	return selected, nil
}

func (p modulesByNode) String() string {
	nodes := make([]string, len(p))
	for i, node := range p {
		nodes[i] = strings.Join(node, ",")
	}
	return strings.Join(nodes, " | ")
}
