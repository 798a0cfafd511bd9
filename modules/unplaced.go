package modules

import (
	"fmt"
	"slices"

	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/modules/internal/wiring"
	"holon/modules/storage"
)

// absent has what a node needs to add a module later that it did not start with. Making it runs no code of those modules, and a fault of one
// only keeps that one from coming.
type absent struct {
	offers []*part
	// values are those of the node's own that the offers take.
	values wiring.Values
	// fixed says why a module cannot move, placed or not.
	fixed map[string]string
}

// readAbsent follows isolate. The option that it returns fills in the values, and comes last in the node's graph.
func (l *layout) readAbsent(node wiring.Usage) fx.Option {
	a := &absent{values: make(wiring.Values), fixed: make(map[string]string)}
	if l.absent = a; !slices.Contains(node.Takes, wiring.KeyOf[*Host]()) {
		return fx.Options()
	}
	for _, m := range l.place.All {
		if slices.Contains(l.place.Placed, m.Name) {
			continue
		}
		if p, err := l.place.readOffer(m); err != nil {
			a.fixed[m.Name] = err.Error()
		} else {
			a.offers = append(a.offers, p)
		}
	}
	// A module that would share a value if all were here cannot move, whatever is here now.
	whole := &layout{place: l.place, offers: copies(slices.Concat(l.offers, a.offers)), surfaces: copies(l.surfaces)}
	whole.pinShared(node)
	for _, p := range whole.offers {
		if !p.ownApp {
			a.fixed[p.owner] = p.why
		}
	}
	return wiring.CollectInto(a.wanted(node, wiring.Inspect(l.place.kernel(l))), a.values)
}

// wanted returns the node's values that the offers take. Those are the kernel's, and those that the node takes itself: no other constructor
// may run, and perhaps fail, for a module that is not here.
func (a *absent) wanted(node, kernel wiring.Usage) (keys []wiring.Key) {
	for _, p := range a.offers {
		for _, k := range p.use.ExternalKeys() {
			switch {
			case a.fixed[p.owner] != "":
			case k == wiring.KeyOf[Node](), k == wiring.KeyOf[trace.TracerProvider](), slices.Contains(kernel.Public, k):
				keys = append(keys, k)
			case !slices.Contains(node.Public, k):
			case slices.Contains(node.Takes, k):
				keys = append(keys, k)
			default:
				a.fixed[p.owner] = fmt.Sprintf("it takes %s, which this node makes only for the modules that it starts with", k)
			}
		}
	}
	return keys
}

func copies(parts []*part) (out []*part) {
	for _, p := range parts {
		out = append(out, new(*p))
	}
	return out
}

// stores counts the offers that have a database.
func (a *absent) stores() (n int) {
	for _, p := range a.offers {
		if slices.Contains(p.use.Provides, wiring.KeyOf[*storage.DB]()) {
			n++
		}
	}
	return n
}

// movable returns the Offer of a module of the program, or why the module cannot move.
func (l *layout) movable(module string) (_ *part, why string) {
	if why := l.absent.fixed[module]; why != "" {
		return nil, why
	}
	for _, p := range slices.Concat(l.offers, l.absent.offers) {
		if p.owner == module && p.ownApp {
			return p, ""
		}
	}
	return nil, whyOneGraph
}
