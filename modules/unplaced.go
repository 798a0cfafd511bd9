package modules

import (
	"fmt"
	"slices"

	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/modules/internal/wiring"
	"holon/modules/storage"
)

// unplacedModules holds what a running node needs in order to add a module that it did not start with. Building it calls no
// constructor of those modules. An invalid Offer only prevents its own module from being added.
type unplacedModules struct {
	offers []*part
	// values holds the values of the node's graph that these Offers take.
	values wiring.Values
	// immovable holds the reason for each module that cannot move, whether or not the module is placed.
	immovable map[string]string
}

// inspectUnplaced sets l.unplaced, and must be called after assignApps. It returns an option that collects the values for the unplaced
// modules. That option must come last in the node's graph. If the node does not take the Host, no module can be added, and there is
// nothing to inspect.
func (l *layout) inspectUnplaced(node wiring.Usage) fx.Option {
	unplaced := &unplacedModules{values: make(wiring.Values), immovable: make(map[string]string)}
	if l.unplaced = unplaced; !slices.Contains(node.Takes, wiring.KeyOf[*Host]()) {
		return fx.Options()
	}
	for _, m := range l.placement.All {
		if slices.Contains(l.placement.Placed, m.Name) {
			continue
		}
		if p, err := l.placement.inspectOffer(m); err != nil {
			unplaced.immovable[m.Name] = err.Error()
		} else {
			unplaced.offers = append(unplaced.offers, p)
		}
	}
	// A module cannot move if it would share a value on a node with all modules, regardless of which modules are placed now.
	allPlaced := &layout{placement: l.placement, offers: cloneParts(slices.Concat(l.offers, unplaced.offers)), surfaces: cloneParts(l.surfaces)}
	allPlaced.pinSharingParts(node)
	for _, p := range allPlaced.offers {
		if !p.hasOwnApp {
			unplaced.immovable[p.owner] = p.pinReason
		}
	}
	return wiring.CollectInto(unplaced.nodeKeysTaken(node, wiring.Inspect(l.placement.kernelOptions(l))), unplaced.values)
}

// nodeKeysTaken returns the keys of the node's values that the unplaced Offers take. It includes only values that the kernel provides
// or that the node takes itself, because no other constructor may run, and perhaps fail, for a module that is not placed. A module
// that takes another value of the node is marked as immovable.
func (u *unplacedModules) nodeKeysTaken(node, kernel wiring.Usage) (keys []wiring.Key) {
	for _, p := range u.offers {
		for _, k := range p.usage.ExternalKeys() {
			switch {
			case u.immovable[p.owner] != "":
			case k == wiring.KeyOf[Node](), k == wiring.KeyOf[trace.TracerProvider](), slices.Contains(kernel.Public, k):
				keys = append(keys, k)
			case !slices.Contains(node.Public, k):
			case slices.Contains(node.Takes, k):
				keys = append(keys, k)
			default:
				u.immovable[p.owner] = fmt.Sprintf("it takes %s, which this node makes only for the modules that it starts with", k)
			}
		}
	}
	return keys
}

func cloneParts(parts []*part) (out []*part) {
	for _, p := range parts {
		out = append(out, new(*p))
	}
	return out
}

// countStores returns the number of unplaced modules that have a database.
func (u *unplacedModules) countStores() (n int) {
	for _, p := range u.offers {
		if slices.Contains(p.usage.Provides, wiring.KeyOf[*storage.DB]()) {
			n++
		}
	}
	return n
}

// movableOffer returns the Offer of a module, whether placed or not. If the module cannot move, it returns the reason instead.
func (l *layout) movableOffer(module string) (_ *part, reason string) {
	if reason := l.unplaced.immovable[module]; reason != "" {
		return nil, reason
	}
	for _, p := range slices.Concat(l.offers, l.unplaced.offers) {
		if p.owner == module && p.hasOwnApp {
			return p, ""
		}
	}
	return nil, singleGraphReason
}
