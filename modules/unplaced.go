package modules

import (
	"fmt"
	"slices"

	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/modules/internal/wiring"
	"holon/modules/storage"
)

// unplacedModules has what a node needs to add a module later that it did not start with. Making it runs no code of those modules, and a fault of one
// only keeps that one from coming.
type unplacedModules struct {
	offers []*part
	// values are those of the node's own that the offers take.
	values wiring.Values
	// immovable says why a module cannot move, placed or not.
	immovable map[string]string
}

// inspectUnplaced follows isolate. The option that it returns fills in the values, and comes last in the node's graph.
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
	// A module that would share a value if all were here cannot move, whatever is here now.
	allPlaced := &layout{placement: l.placement, offers: cloneParts(slices.Concat(l.offers, unplaced.offers)), surfaces: cloneParts(l.surfaces)}
	allPlaced.pinSharingParts(node)
	for _, p := range allPlaced.offers {
		if !p.hasOwnApp {
			unplaced.immovable[p.owner] = p.pinReason
		}
	}
	return wiring.CollectInto(unplaced.nodeKeysTaken(node, wiring.Inspect(l.placement.kernelOptions(l))), unplaced.values)
}

// nodeKeysTaken returns the node's values that the offers take. Those are the kernel's, and those that the node takes itself: no other constructor
// may run, and perhaps fail, for a module that is not here.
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

// countStores counts the offers that have a database.
func (u *unplacedModules) countStores() (n int) {
	for _, p := range u.offers {
		if slices.Contains(p.usage.Provides, wiring.KeyOf[*storage.DB]()) {
			n++
		}
	}
	return n
}

// movableOffer returns the Offer of a module of the program, or why the module cannot move.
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
