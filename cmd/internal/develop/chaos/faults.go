package chaos

import (
	"fmt"
	"slices"
	"strings"

	"holon/cmd/internal/develop/chaos/inject"
	"holon/modules"
)

// The kinds of outages. Package inject defines the kinds of in-node faults. noFaults is the value of --faults for a run without
// faults.
const (
	restartFault = "restart"
	killFault    = "kill"
	freezeFault  = "freeze"
	cutFault     = "cut"
	delayFault   = "delay"
	noFaults     = "none"
)

// faultKinds lists all kinds in the order in which the search for a cause tries them. A kind that points to a more specific cause
// comes earlier.
var faultKinds = []string{inject.Repeat, inject.Reorder, restartFault, killFault, freezeFault, cutFault, delayFault}

// fault is a kind of fault and its target. The target is a node, a link between two nodes (a/b), a subscriber or a method. A node is
// named as by placement.nodeName.
type fault struct{ kind, target string }

func (f fault) String() string { return f.kind + ":" + f.target }

// isInNode reports whether the fault acts inside the nodes for the whole run. Any other fault is an outage.
func (f fault) isInNode() bool { return f.kind == inject.Repeat || f.kind == inject.Reorder }

func faultNames(faults []fault) []string {
	out := make([]string, len(faults))
	for i, f := range faults {
		out[i] = f.String()
	}
	return out
}

// placement lists the modules of each node, the gateway's node first.
type placement [][]string

// nodeIndex returns the index of the node that runs a module, or -1.
func (p placement) nodeIndex(module string) int {
	return slices.IndexFunc(p, func(node []string) bool { return slices.Contains(node, module) })
}

// spansNodes reports whether these modules are on more than one node.
func (p placement) spansNodes(modules ...string) bool {
	return slices.ContainsFunc(modules, func(m string) bool { return p.nodeIndex(m) != p.nodeIndex(modules[0]) })
}

// nodeName returns the name that faults use for a module's node: "gateway", or else the node's first module. It returns "" for an
// unknown module.
func (p placement) nodeName(module string) string {
	switch at := p.nodeIndex(module); at {
	case -1:
		return ""
	case 0:
		return "gateway"
	default:
		return p[at][0]
	}
}

// faultsOfKind returns a fault for each possible target of a kind. No fault stops the gateway's node: without that node every request
// would fail, and no failure would be recorded.
func (p placement) faultsOfKind(all []modules.Module, kind string) (out []fault) {
	if (fault{kind: kind}).isInNode() {
		for _, target := range inject.Targets(all, kind) {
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

// matches reports whether a target, as the user writes it in --faults, selects the fault f.
func (p placement) matches(f fault, target string) bool {
	if f.isInNode() {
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
func (p placement) selectFaults(all []modules.Module, values []string) (selected []fault, _ error) {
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
		named := slices.DeleteFunc(slices.Clone(possible), func(f fault) bool { return hasTarget && !p.matches(f, target) })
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

func (p placement) String() string {
	nodes := make([]string, len(p))
	for i, node := range p {
		nodes[i] = strings.Join(node, ",")
	}
	return strings.Join(nodes, " | ")
}
