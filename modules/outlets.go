package modules

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"holon/modules/broker"
	"holon/modules/internal/outlets"
	"holon/modules/storage/eventlog"
	"holon/transport/contract"
	"holon/transport/events"
)

// OutletSubscribers returns the outlets as the subscribers that they are to the modules' events, in the order of Outlets. It uses only All
// and Outlets, and leaves out topics that are not public.
func (p Placement) OutletSubscribers() []contract.Subscriber {
	var out []contract.Subscriber
	for _, o := range p.Outlets {
		s := contract.Subscriber{Name: o.Subscriber(), Replayable: true}
		for _, m := range p.All {
			for _, t := range m.Public {
				if slices.Contains(o.Topics, t.Info().Name) && !hasTopic(s.Topics, t.Info().Name) {
					s.Topics = append(s.Topics, t)
				}
			}
		}
		out = append(out, s)
	}
	return out
}

// defaultOutletBacklog is the limit of an outlet that has none.
const defaultOutletBacklog = 1_000_000

// outletLimits returns the MaxBacklog of each outlet, by subscriber.
func (p Placement) outletLimits() map[string]int {
	limits := make(map[string]int, len(p.Outlets))
	for _, o := range p.Outlets {
		limits[o.Subscriber()] = cmp.Or(max(o.MaxBacklog, 0), defaultOutletBacklog)
	}
	return limits
}

func hasTopic(topics []contract.AnyTopic, name string) bool {
	return slices.ContainsFunc(topics, func(t contract.AnyTopic) bool { return t.Info().Name == name })
}

// newOutlets returns nil for a module that has no topic in an outlet.
func newOutlets(name partName, n Node, p Placement, store *eventlog.Log, direct *events.Direct, log *slog.Logger) (*outlets.Publisher, error) {
	owner, err := find(p.All, string(name))
	if err != nil {
		return nil, err
	}
	return outlets.New(outlets.Params{
		Module: owner.Name, Public: owner.Public, Outlets: p.Outlets, Store: store, Direct: direct,
		Env: broker.Env{Program: n.Program, Node: n.Name, Log: log, Roots: n.Roots},
	}), nil
}

// runOutlets has the senders opened with the module, and closed with it after its relay.
func runOutlets(name partName, p *outlets.Publisher) []running {
	if p == nil {
		return nil
	}
	return []running{{module: string(name), Runner: p}}
}

// checkPublic refuses Public and Inbound topics that contradict the module's contract, or each other.
func checkPublic(m Module) error {
	var errs []error
	inContract := func(field string, topics []contract.AnyTopic) {
		for _, t := range topics {
			if !slices.ContainsFunc(m.Contract.Topics, func(own contract.AnyTopic) bool { return own.Info() == t.Info() }) {
				errs = append(errs, fmt.Errorf("module %q has topic %q in %s, and not in the Topics of its contract: list only its own topics there",
					m.Name, t.Info().Name, field))
			}
		}
	}
	if len(m.Contract.Topics) > 0 { // a program may put a stand-in without topics in the place of a module with public ones
		inContract("Public", m.Public)
	}
	inContract("Inbound", m.Inbound)
	for _, t := range m.Public {
		if hasTopic(m.Inbound, t.Info().Name) {
			errs = append(errs, fmt.Errorf("module %q has topic %q in both Public and Inbound, so its events could go round for ever: remove it from one",
				m.Name, t.Info().Name))
		}
	}
	return errors.Join(errs...)
}

// checkOutlets refuses outlets that the modules cannot feed.
func checkOutlets(p Placement) error {
	var errs []error
	seen := make(map[string]bool)
	for i, s := range p.OutletSubscribers() {
		o := p.Outlets[i]
		switch {
		case !contract.IsModuleName(o.Name):
			errs = append(errs, fmt.Errorf("an outlet's name has lower-case letters, digits, dashes and underscores, and begins with a letter, not %q", o.Name))
		case seen[o.Name]:
			errs = append(errs, fmt.Errorf("two outlets are named %q", o.Name))
		case slices.Contains(Names(p.All), s.Module()):
			errs = append(errs, fmt.Errorf("outlet %q would be taken for a subscriber of module %q: a program with that module can have no outlets",
				o.Name, s.Module()))
		case o.Target == nil:
			errs = append(errs, fmt.Errorf("outlet %q has no target", o.Name))
		case len(o.Topics) == 0:
			errs = append(errs, fmt.Errorf("outlet %q has no topics", o.Name))
		}
		seen[o.Name] = true
		for _, topic := range o.Topics {
			if !hasTopic(s.Topics, topic) {
				errs = append(errs, fmt.Errorf("outlet %q has topic %q, which is not public: add it to Module.Public, or remove it from the outlet", o.Name, topic))
			}
		}
	}
	return errors.Join(errs...)
}
