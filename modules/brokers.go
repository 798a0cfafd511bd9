package modules

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/broker"
	"holon/modules/internal/inlets"
	"holon/modules/internal/outlets"
	"holon/modules/storage"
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

// outletBacklogLimits returns the MaxBacklog of each outlet, by subscriber.
func (p Placement) outletBacklogLimits() map[string]int {
	limits := make(map[string]int, len(p.Outlets))
	for _, o := range p.Outlets {
		limits[o.Subscriber()] = cmp.Or(max(o.MaxBacklog, 0), defaultOutletBacklog)
	}
	return limits
}

func hasTopic(topics []contract.AnyTopic, name string) bool {
	return slices.ContainsFunc(topics, func(t contract.AnyTopic) bool { return t.Info().Name == name })
}

// newOutletPublisher returns nil for a module that has no topic in an outlet.
func newOutletPublisher(owner partModule, n Node, p Placement, store *eventlog.Log, direct *events.Direct, log *slog.Logger) *outlets.Publisher {
	return outlets.New(outlets.Params{
		Module: owner.Name, Public: owner.Public, Outlets: p.Outlets, Store: store, Direct: direct,
		Env: broker.Env{Program: n.Program, Node: n.Name, Log: log, Roots: n.Roots},
	})
}

// outletRunners has the senders opened with the module, and closed with it after its relay.
func outletRunners(name partName, p *outlets.Publisher) []moduleRunner {
	if p == nil {
		return nil
	}
	return []moduleRunner{{module: string(name), Runner: p}}
}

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

func newInletHub(p Placement, metrics prometheus.Registerer) (*inlets.Hub, error) {
	return inlets.NewHub(p.Inlets, metrics)
}

// newInletRun gives the table of receipts only to a module with Inbound topics, so that the data of all others keeps its format.
func newInletRun(
	m partModule, p Placement, n Node, hub *inlets.Hub, db *storage.DB, store *eventlog.Log, outbox *events.Outbox, log *slog.Logger,
) (*inlets.Run, error) {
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

// brokerInletNames returns the names of a module's inlets that read from a broker.
func (p Placement) brokerInletNames(module string) (names []string) {
	for _, in := range p.Inlets {
		if in.Module == module && in.Source != nil {
			names = append(names, in.Name)
		}
	}
	return names
}
