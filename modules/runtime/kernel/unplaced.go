package kernel

import (
	"fmt"
	"slices"

	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/kernel/wiring"
)

// modulesNotOnNode describes the modules that this node did not start with, so that they can be added while the node runs. A module's
// constructors are not called until it is added. A module with invalid fx options cannot be added, but does not affect other modules.
type modulesNotOnNode struct {
	offers []*modulePart
	// values holds the dependencies that a module will need from the node if it is added later.
	values wiring.Values
	// immovable maps each module that cannot move between running nodes to the reason. It includes modules that this node started
	// with.
	immovable map[string]string
}

// inspectModulesNotOnNode examines the modules that this node does not start with, so that they can be added later. It stores the
// result in l.unplaced, and must be called after assignFxApps.
//
// The returned option collects the dependencies that these modules need from the node. It must be the last option of the node's
// fx.App.
//
// Only the Host can add modules, so nothing is examined on a node without a Host.
func (l *wiringLayout) inspectModulesNotOnNode(node wiring.Usage) fx.Option {
	unplaced := &modulesNotOnNode{values: make(wiring.Values), immovable: make(map[string]string)}
	if l.unplaced = unplaced; !slices.Contains(node.Takes, wiring.KeyOf[*Host]()) {
		return fx.Options()
	}
	for _, m := range l.placement.All {
		if slices.Contains(l.placement.Placed, m.Name) {
			continue
		}
		if p, err := l.placement.inspectImplementation(m, node); err != nil {
			unplaced.immovable[m.Name] = err.Error()
		} else {
			unplaced.offers = append(unplaced.offers, p)
		}
	}
	for _, p := range slices.Concat(l.offers, unplaced.offers) {
		if !p.hasOwnApp {
			unplaced.immovable[p.owner] = p.nodeAppReason
		}
	}
	return wiring.CollectValuesInto(unplaced.typesNeededFromNode(node, wiring.InspectOptions(l.placement.sharedServiceOptions(l))), unplaced.values)
}

// typesNeededFromNode returns the types that the node must keep ready for modules that may be added later. The result holds only types
// that holon provides, or that the node uses anyway.
//
// Any other type would make a constructor run, and perhaps fail, for a module that is not on this node. A module that needs such a
// type is recorded in u.immovable instead.
func (u *modulesNotOnNode) typesNeededFromNode(node, kernel wiring.Usage) (keys []wiring.Key) {
	for _, p := range u.offers {
		for _, k := range p.valuesFromNode(node) {
			switch {
			case u.immovable[p.owner] != "":
			case k == wiring.KeyOf[Node](), k == wiring.KeyOf[trace.TracerProvider](), slices.Contains(kernel.Public, k):
				keys = append(keys, k)
			case slices.Contains(node.Takes, k):
				keys = append(keys, k)
			default:
				u.immovable[p.owner] = fmt.Sprintf("it takes %s, which this node makes only for the modules that it starts with", k)
			}
		}
	}
	return keys
}

// countDatabases counts the modules that have a database, among the modules that this node did not start with.
func (u *modulesNotOnNode) countDatabases() (n int) {
	for _, p := range u.offers {
		if slices.Contains(p.usage.Provides, wiring.KeyOf[*moduledb.DB]()) {
			n++
		}
	}
	return n
}

// implementationIfMovable returns the fx options of a module's implementation, whether or not the module is on this node. If the module cannot
// move between running nodes, it returns nil and the reason.
func (l *wiringLayout) implementationIfMovable(module string) (_ *modulePart, reason string) {
	if reason := l.unplaced.immovable[module]; reason != "" {
		return nil, reason
	}
	for _, p := range slices.Concat(l.offers, l.unplaced.offers) {
		if p.owner == module {
			return p, ""
		}
	}
	return nil, "it is not a module of this program"
}
