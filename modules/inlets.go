package modules

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/broker"
	"holon/modules/internal/inlets"
	"holon/modules/storage"
	"holon/modules/storage/eventlog"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/web"
)

// InletState describes an inlet on one node. Its counts begin when the node starts.
type InletState struct {
	// Kind is the name of the broker's Kind, and From the place that the inlet reads.
	Name, Module, Kind, From string
	// State is connecting, receiving, standby, paused or failing. It has been so since Since, and Reason says why.
	State  string
	Since  time.Time
	Reason string
	// Each message counts as one of these.
	Stored, Repeated, Parked, Ignored int64
}

// Inlets returns the inlets of this node's modules, sorted by name.
func (h *Host) Inlets() (states []InletState) {
	for _, s := range h.runs.inlets.States() {
		states = append(states, InletState(s))
	}
	return states
}

func newInletHub(p Placement, metrics prometheus.Registerer) (*inlets.Hub, error) {
	return inlets.NewHub(p.Inlets, metrics)
}

// newInletRun gives the table of receipts only to a module with Inbound topics, so that the data of all others keeps its format.
func newInletRun(
	name partName, p Placement, n Node, hub *inlets.Hub, db *storage.DB, store *eventlog.Log, outbox *events.Outbox, log *slog.Logger,
) (*inlets.Run, error) {
	m, err := find(p.All, string(name))
	if err != nil {
		return nil, err
	}
	params := inlets.RunParams{
		Topics: m.Inbound, Subscribers: p.subscribers(), Outbox: outbox,
		Env: broker.Env{Program: n.Program, Node: n.Name, Log: log, Roots: n.Roots},
	}
	if len(m.Inbound) > 0 {
		arrivals := eventlog.NewArrivals(db, store)
		params.Store, params.Env.Positions = arrivals, (*eventlog.Positions)(arrivals)
	}
	return hub.NewRun(params)
}

// sourcesOf returns the names of a module's inlets that read from a broker.
func (p Placement) sourcesOf(module string) (names []string) {
	for _, in := range p.Inlets {
		if in.Module == module && in.Source != nil {
			names = append(names, in.Name)
		}
	}
	return names
}

// hookSurfaces returns the routes of the inlets that get their messages by HTTP, if the gateway is placed.
func (p Placement) hookSurfaces() (parts []*part, err error) {
	for _, in := range p.Inlets {
		if in.Hook == nil || !slices.Contains(p.Placed, gateway) {
			continue
		}
		m, err := find(p.All, in.Module)
		if err != nil {
			return nil, err
		}
		options, err := Part(p.All, m.Name+".hook."+in.Name, contract.Gateway, nil, surface(func(l rpc.Link) web.Surface { return inlets.HookSurface(l, in) }))
		if err != nil {
			return nil, err
		}
		parts = append(parts, &part{module: m, title: "the route of inlet " + in.Name, owner: gateway, options: options})
	}
	return parts, nil
}

// checkInlets refuses inlets that contradict each other or the declarations of their modules.
func (p Placement) checkInlets() error {
	var errs []error
	for at, in := range p.Inlets {
		m, err := find(p.All, in.Module)
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("inlet %q: %w", in.Name, err))
		case slices.ContainsFunc(p.Inlets[:at], func(other broker.Inlet) bool { return other.Name == in.Name }):
			errs = append(errs, fmt.Errorf("two inlets are named %q", in.Name))
		case (in.Source == nil) == (in.Hook == nil):
			errs = append(errs, fmt.Errorf("inlet %q needs either a Source or a Hook", in.Name))
		case len(m.Inbound) == 0:
			errs = append(errs, fmt.Errorf("inlet %q feeds module %q, which has no topics in Inbound", in.Name, m.Name))
		default:
			for _, topic := range append(slices.Sorted(maps.Values(in.Types)), in.Topic) {
				if topic != "" && !slices.ContainsFunc(m.Inbound, func(t contract.AnyTopic) bool { return t.Info().Name == topic }) {
					errs = append(errs, fmt.Errorf("inlet %q feeds %q: add that topic to Inbound of module %q", in.Name, topic, m.Name))
				}
			}
		}
	}
	return errors.Join(errs...)
}
