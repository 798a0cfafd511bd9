package adminapi

import (
	"slices"

	"holon/cmd/internal/admin"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/relay"
)

// BrokerStatusReporter reports the state of a node's connections to external message brokers.
type BrokerStatusReporter struct {
	Node      string
	Placement kernel.Placement
	Host      interface {
		Events() *delivery.Admin
		Inlets() []kernel.InletState
		Placed() []string
	}
}

// Report returns the current state of the node's broker connections. It does no disk I/O, because the live map calls it every second.
func (r *BrokerStatusReporter) Report() admin.Brokers {
	b := admin.ConfiguredBrokers(r.Placement, r.Host.Placed())
	relays, inlets := r.Host.Events().RelayStates(), r.Host.Inlets()
	backlog := r.Host.Events().LastBacklog()
	for i := range b.Outlets {
		o := &b.Outlets[i]
		o.Node = r.Node
		if at := slices.IndexFunc(relays, func(relay relay.RelayState) bool {
			return relay.Module == o.Module && relay.Subscriber == o.SubscriberName()
		}); at >= 0 {
			relay := relays[at]
			o.Since, o.Reason, o.NextAttempt = relay.Since, relay.Reason, relay.Until
		}
		for _, counted := range backlog {
			if counted.Module == o.Module && counted.Subscriber == o.SubscriberName() {
				o.Backlog = counted.Open
			}
		}
	}
	for i := range b.Inlets {
		in := &b.Inlets[i]
		in.Node = r.Node
		if at := slices.IndexFunc(inlets, func(s kernel.InletState) bool { return s.Name == in.Name }); at >= 0 {
			s := inlets[at]
			in.State, in.Since, in.Reason = s.State, s.Since, s.Reason
			in.Stored, in.Repeated, in.Parked, in.Ignored = s.Stored, s.Repeated, s.Parked, s.Ignored
		}
	}
	return b
}
