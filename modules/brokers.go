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

// OutletSubscribers returns one subscriber for each outlet, in the order of p.Outlets. An outlet sends events to a broker, and gets
// them from the relay like any other subscriber. Topics that are not in a Module.Public list are omitted. The method reads only the
// fields All and Outlets.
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

// defaultOutletBacklog is how many unsent events a module keeps for a broker, if the outlet's configuration sets no MaxBacklog.
const defaultOutletBacklog = 1_000_000

// outletBacklogLimits returns how many unsent events a module may keep for each outlet (a destination at a broker). The keys are the
// outlets' subscriber names.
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

// newOutletPublisher returns the publisher that sends a module's events to the configured brokers and webhooks. It returns nil if none
// of the module's topics is sent there.
func newOutletPublisher(owner scopeModule, n Node, p Placement, store *eventlog.Log, direct *events.Direct, log *slog.Logger) *outlets.Publisher {
	return outlets.New(outlets.Params{
		Module: owner.Name, Public: owner.Public, Outlets: p.Outlets, Store: store, Direct: direct,
		Env: broker.Env{Program: n.Program, Node: n.Name, Log: log, Roots: n.Roots},
	})
}

// outletRunners registers p, which sends a module's events to brokers, as a background worker of that module. The broker clients then
// open when the module starts, and close after its relay has stopped. p may be nil.
func outletRunners(name scopeModuleName, p *outlets.Publisher) []moduleRunner {
	if p == nil {
		return nil
	}
	return []moduleRunner{{module: string(name), Runner: p}}
}

// InletState is the status of an inlet on one node. An inlet receives messages from a broker or webhook, and publishes them as events
// of a module.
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

// newModuleInlets creates a module's inlets, which receive messages from brokers and webhooks. They record the IDs of received
// messages in a table, to detect duplicates. Only a module with Inbound topics gets that table, so that the databases of other modules
// keep their format.
func newModuleInlets(
	m scopeModule, p Placement, n Node, hub *inlets.Hub, db *storage.DB, store *eventlog.Log, outbox *events.Outbox, log *slog.Logger,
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
