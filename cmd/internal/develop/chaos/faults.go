package chaos

import (
	"fmt"
	"slices"
	"strings"

	"holon/cmd/internal/develop/chaos/inject"
	"holon/modules"
)

// The kinds of faults beside those of package inside.
const (
	restart = "restart"
	kill    = "kill"
	freeze  = "freeze"
	cut     = "cut"
	delay   = "delay"
	none    = "none"
)

// kinds are in the order in which a cause is narrowed down: the more a kind says about the cause, the earlier.
var kinds = []string{inject.Repeat, inject.Reorder, restart, kill, freeze, cut, delay}

// fault is a kind and its target: a node, two nodes as a/b, a subscriber or a method. A node has the name of its first module.
type fault struct{ kind, target string }

func (f fault) String() string { return f.kind + ":" + f.target }

// isInside reports whether the fault acts inside the nodes for the whole run.
func (f fault) isInside() bool { return f.kind == inject.Repeat || f.kind == inject.Reorder }

func names(faults []fault) []string {
	out := make([]string, len(faults))
	for i, f := range faults {
		out[i] = f.String()
	}
	return out
}

// placement has the modules of each node, the gateway's node first.
type placement [][]string

// index returns that of a module's node, or -1.
func (p placement) index(module string) int {
	return slices.IndexFunc(p, func(node []string) bool { return slices.Contains(node, module) })
}

// splits reports whether these modules are on more than one node.
func (p placement) splits(modules ...string) bool {
	return slices.ContainsFunc(modules, func(m string) bool { return p.index(m) != p.index(modules[0]) })
}

// nodeOf returns the name of a module's node, or "" for an unknown module.
func (p placement) nodeOf(module string) string {
	switch at := p.index(module); at {
	case -1:
		return ""
	case 0:
		return "gateway"
	default:
		return p[at][0]
	}
}

// faults returns all faults of a kind. The gateway's node keeps running: without it every request would fail, and none would be recorded.
func (p placement) faults(all []modules.Module, kind string) (out []fault) {
	if (fault{kind: kind}).isInside() {
		for _, target := range inject.Targets(all, kind) {
			out = append(out, fault{kind, target})
		}
		return out
	}
	for i, node := range p[1:] {
		if kind != cut && kind != delay {
			out = append(out, fault{kind, node[0]})
			continue
		}
		for _, other := range p[:i+1] {
			out = append(out, fault{kind, p.nodeOf(other[0]) + "/" + node[0]})
		}
	}
	return out
}

// matches reports whether a target of --faults means this fault.
func (p placement) matches(f fault, target string) bool {
	if f.isInside() {
		return f.target == target || strings.HasPrefix(f.target, target+".")
	}
	ends := strings.Split(f.target, "/")
	for module := range strings.SplitSeq(target, "/") {
		at := slices.Index(ends, p.nodeOf(module))
		if at < 0 {
			return false
		}
		ends = slices.Delete(ends, at, at+1)
	}
	return true
}

// choose returns the faults that the values of --faults name, and all faults if there is no value.
func (p placement) choose(all []modules.Module, values []string) (chosen []fault, _ error) {
	if slices.Equal(values, []string{none}) {
		return nil, nil
	}
	if len(values) == 0 {
		values = slices.DeleteFunc(slices.Clone(kinds), func(kind string) bool { return len(p.faults(all, kind)) == 0 })
	}
	for _, value := range values {
		kind, target, narrowed := strings.Cut(strings.TrimSpace(value), ":")
		if !slices.Contains(kinds, kind) {
			return nil, fmt.Errorf("--faults %q: unknown kind of fault; use %s, or none alone", value, strings.Join(kinds, ", "))
		}
		possible := p.faults(all, kind)
		named := slices.DeleteFunc(slices.Clone(possible), func(f fault) bool { return narrowed && !p.matches(f, target) })
		switch {
		case len(possible) == 0:
			return nil, fmt.Errorf("--faults %q: this program has no target for %s with this placement", value, kind)
		case len(named) == 0:
			return nil, fmt.Errorf("--faults %q: no such target; use %s", value, strings.Join(names(possible), ", "))
		}
		chosen = append(chosen, slices.DeleteFunc(named, func(f fault) bool { return slices.Contains(chosen, f) })...)
	}
	return chosen, nil
}

func (p placement) String() string {
	nodes := make([]string, len(p))
	for i, node := range p {
		nodes[i] = strings.Join(node, ",")
	}
	return strings.Join(nodes, " | ")
}
