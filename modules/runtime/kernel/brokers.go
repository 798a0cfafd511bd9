package kernel

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/broker"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/messaging/inlets"
	"holon/modules/runtime/messaging/outlets"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
)

// OutletSubscribers returns the subscribers that forward events to external brokers, one for each entry of p.Outlets and in the same
// order. The relay delivers events to them like to any other subscriber. Topics that are not public are omitted. The
// method reads only p.All and p.Outlets.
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

// defaultOutletBacklog is the MaxBacklog of an outlet whose configuration sets none.
const defaultOutletBacklog = 1_000_000

// outletBacklogLimits returns the MaxBacklog of each outlet, by the name of its subscriber.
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

// AddTopics returns a copy of list with those of the topics that it lacks. It keeps a nil topic, for the validation to report.
func AddTopics(list []contract.AnyTopic, topics ...contract.AnyTopic) []contract.AnyTopic {
	for _, t := range topics {
		if t == nil || slices.Contains(list, nil) || !hasTopic(list, t.Info().Name) {
			list = append(slices.Clip(list), t)
		}
	}
	return list
}

// newOutletPublisher returns the publisher that sends a module's events to the configured brokers and webhooks. It returns nil if none
// of the module's topics is sent there.
func newOutletPublisher(owner enclosingModule, n Node, p Placement, store *eventlog.Log, direct *bus.Direct, log *slog.Logger) *outlets.Publisher {
	return outlets.New(outlets.Params{
		Module: owner.Name, Public: owner.Public, Outlets: p.Outlets, Store: store, Direct: direct,
		Env: broker.Env{Program: n.Program, Node: n.Name, Log: log, Roots: n.Roots},
	})
}

// brokerPublisherRunners makes p, which sends a module's events to brokers, a background worker of that module. The broker clients then open
// when the module starts, and close after the module's relay has stopped. p may be nil.
func brokerPublisherRunners(name enclosingModuleName, p *outlets.Publisher) []moduleRunner {
	if p == nil {
		return nil
	}
	return []moduleRunner{{module: string(name), Runner: p}}
}

// InletState is the status of an inlet on one node. An inlet receives messages from a broker or webhook, and publishes them as events
// of a module.
type InletState struct {
	// Name is the name of this source of messages in the configuration. Module is the module that publishes the messages as events.
	// Kind is the type of broker, such as "kafka". From describes the queue or topic that is read.
	Name, Module, Kind, From string
	// State is "connecting", "receiving", "standby", "paused" or "failing". Since is when that state began, and Reason is its cause.
	State  string
	Since  time.Time
	Reason string
	// These fields count the messages since the node started, each message exactly once. Stored messages became events, and Repeated
	// messages were duplicates. Parked messages were kept as dead letters. Ignored messages were dropped on purpose.
	Stored, Repeated, Parked, Ignored int64
}

func newInletHub(p Placement, metrics prometheus.Registerer) (*inlets.Hub, error) {
	return inlets.NewHub(p.Inlets, metrics)
}

// newModuleInlets creates the receivers for the messages that brokers and webhooks send to a module. The receivers record each
// message's ID in a table, to detect duplicates. Only a module that accepts such messages (Module.Inbound) gets the table, so that
// other modules' databases keep their format.
func newModuleInlets(
	m enclosingModule, p Placement, n Node, hub *inlets.Hub, db *moduledb.DB, store *eventlog.Log, outbox *delivery.Outbox, log *slog.Logger,
) (*inlets.ModuleInlets, error) {
	params := inlets.ModuleInletsParams{
		Topics: m.Inbound, Subscribers: p.subscribers(), Outbox: outbox, Tenants: m.Tenants.Sources,
		Env: broker.Env{Program: n.Program, Node: n.Name, Log: log, Roots: n.Roots},
	}
	if len(m.Inbound) > 0 {
		arrivals := eventlog.NewArrivals(db, store)
		params.Store, params.Env.Positions = arrivals, (*eventlog.Positions)(arrivals)
	}
	return hub.NewModuleInlets(params)
}

// brokerInletNames returns the configured names of the broker sources from which a module reads messages. It leaves out webhooks.
func (p Placement) brokerInletNames(module string) (names []string) {
	for _, in := range p.Inlets {
		if in.Module == module && in.Source != nil {
			names = append(names, in.Name)
		}
	}
	return names
}

// brokersOf returns the names of a module's inlets, and of the outlets that send any of its topics.
func (p Placement) brokersOf(m Module) (b release.Brokers) {
	for _, in := range p.Inlets {
		if in.Module == m.Name {
			b.Inlets = append(b.Inlets, in.Name)
		}
	}
	for _, o := range p.Outlets {
		if slices.ContainsFunc(o.Topics, func(topic string) bool { return hasTopic(m.Public, topic) }) {
			b.Outlets = append(b.Outlets, o.Name)
		}
	}
	slices.Sort(b.Inlets)
	slices.Sort(b.Outlets)
	return b
}
