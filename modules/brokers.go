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

// OutletSubscribers returns the subscriber that represents each outlet in the delivery of events, in the order of p.Outlets. It omits
// topics that are not public. It reads only the fields All and Outlets.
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

// defaultOutletBacklog is the backlog limit of an outlet that sets no MaxBacklog.
const defaultOutletBacklog = 1_000_000

// outletBacklogLimits returns the backlog limit of each outlet, by the name of its subscriber.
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

// newOutletPublisher returns the publisher that sends a module's events to its outlets. It returns nil if no outlet has a topic of the
// module.
func newOutletPublisher(owner partModule, n Node, p Placement, store *eventlog.Log, direct *events.Direct, log *slog.Logger) *outlets.Publisher {
	return outlets.New(outlets.Params{
		Module: owner.Name, Public: owner.Public, Outlets: p.Outlets, Store: store, Direct: direct,
		Env: broker.Env{Program: n.Program, Node: n.Name, Log: log, Roots: n.Roots},
	})
}

// outletRunners makes the outlet publisher, if there is one, a runner of its module. Its senders then open when the module starts, and
// close after the module's relay has stopped.
func outletRunners(name partName, p *outlets.Publisher) []moduleRunner {
	if p == nil {
		return nil
	}
	return []moduleRunner{{module: string(name), Runner: p}}
}

// InletState describes an inlet on one node.
type InletState struct {
	// Name is the inlet's name, and Module is the module that it feeds. Kind is the name of the broker's Kind, and From describes the
	// source that the inlet reads.
	Name, Module, Kind, From string
	// State is connecting, receiving, standby, paused or failing. Since is when the inlet entered that state, and Reason is the cause.
	State  string
	Since  time.Time
	Reason string
	// These fields count the messages since the node started. Each message is counted in exactly one of them.
	Stored, Repeated, Parked, Ignored int64
}

func newInletHub(p Placement, metrics prometheus.Registerer) (*inlets.Hub, error) {
	return inlets.NewHub(p.Inlets, metrics)
}

// newInletRun creates the inlets of one run of a module. Only a module with Inbound topics gets the table of receipts, so that the
// data of all other modules keeps its format.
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

// brokerInletNames returns the names of a module's inlets that read from a broker, as opposed to receiving webhooks.
func (p Placement) brokerInletNames(module string) (names []string) {
	for _, in := range p.Inlets {
		if in.Module == module && in.Source != nil {
			names = append(names, in.Name)
		}
	}
	return names
}
