package admin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"holon/modules/broker"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
)

// Brokers lists a node's connections to external message brokers. An outlet sends events to a broker, and an inlet receives events
// from a broker. [Brokers.Merge] combines the lists of several nodes.
type Brokers struct {
	Outlets []OutletStatus `json:"outlets,omitempty"`
	Inlets  []InletStatus  `json:"inlets,omitempty"`
}

// OutletStatus is the state of an outlet, which sends a module's events to an external broker.
type OutletStatus struct {
	Name   string `json:"name"`
	Module string `json:"module"`
	// Kind is the kind of broker, and To is the destination on that broker.
	Kind       string   `json:"kind"`
	To         string   `json:"to"`
	Topics     []string `json:"topics"`
	MaxBacklog int      `json:"max_backlog"`
	// Node is the node that reported the state of this broker connection. It is empty if the status was built from the configuration
	// alone.
	Node string `json:"node,omitempty"`
	// Since is when the broker stopped accepting events, and Reason says why. Both are empty while the broker accepts events.
	Since  time.Time `json:"since,omitzero"`
	Reason string    `json:"reason,omitempty"`
	// NextAttempt is the time of the next retry while events are waiting. It is zero if that time is unknown.
	NextAttempt time.Time `json:"next_attempt,omitzero"`
	// Backlog counts the module's events that wait for the broker. It is some seconds old.
	Backlog int `json:"backlog,omitempty"`
	// Only nodes up to release 0.6 drop events, and set these fields. They stay, because NodeContract may only grow.
	Dropped      int64     `json:"dropped,omitempty"`
	DroppedSince time.Time `json:"dropped_since,omitzero"`
}

// InletStatus is the state of an inlet, which receives events from an external broker. Its counters start at zero when the node
// starts.
type InletStatus struct {
	Name   string `json:"name"`
	Module string `json:"module"`
	// Kind is the kind of broker, and From is the source on that broker.
	Kind   string   `json:"kind"`
	From   string   `json:"from"`
	Topics []string `json:"topics"`
	// Node is the node that reported the state of this broker connection. It is empty if the status was built from the configuration
	// alone.
	Node     string    `json:"node,omitempty"`
	State    string    `json:"state,omitempty"`
	Since    time.Time `json:"since,omitzero"`
	Reason   string    `json:"reason,omitempty"`
	Stored   int64     `json:"stored"`
	Repeated int64     `json:"repeated"`
	Parked   int64     `json:"parked"`
	Ignored  int64     `json:"ignored"`
}

// OutletPrefix begins the subscriber name of a connection that sends events to a broker. InletPrefix begins the name, in a [LiveMap],
// of a connection that receives events from a broker. No module's name has either prefix.
const (
	OutletPrefix = "outlet."
	InletPrefix  = "inlet."
)

// inletStatesByPriority ranks the states of a connection that receives events from a broker, lowest first. If nodes report different
// states for the same connection, the highest is shown.
var inletStatesByPriority = []string{"standby", "paused", "connecting", "receiving", inletFailing}

const inletFailing = "failing"

// ConfiguredBrokers returns the broker connections that are configured for the named modules. The result has no runtime state.
func ConfiguredBrokers(p kernel.Placement, moduleNames []string) (b Brokers) {
	for _, module := range moduleNames {
		for _, o := range p.Outlets {
			topics := slices.DeleteFunc(slices.Clone(o.Topics), func(t string) bool { return contract.TopicInfo{Name: t}.Module() != module })
			if len(topics) > 0 {
				b.Outlets = append(b.Outlets, OutletStatus{Name: o.Name, Module: module, Kind: o.Kind, To: o.Target.String(), Topics: topics, MaxBacklog: o.MaxBacklog})
			}
		}
		for _, in := range p.Inlets {
			if in.Module == module {
				b.Inlets = append(b.Inlets, newInletStatus(in))
			}
		}
	}
	b.sort()
	return b
}

func newInletStatus(in broker.Inlet) InletStatus {
	topics := append(slices.Collect(maps.Values(in.Types)), in.Topic)
	slices.Sort(topics)
	topics = slices.DeleteFunc(slices.Compact(topics), func(topic string) bool { return topic == "" })
	s := InletStatus{Name: in.Name, Module: in.Module, Kind: in.Kind, Topics: topics}
	if in.Source != nil {
		s.From = in.Source.String()
	} else {
		s.From = "POST /hooks/" + in.Name + " (" + in.Hook.String() + ")"
	}
	return s
}

// Merge adds another node's broker connections to b, and sums their counters. A problem that only one of the nodes reports is kept.
func (b *Brokers) Merge(other Brokers) {
	for _, o := range other.Outlets {
		at := slices.IndexFunc(b.Outlets, func(k OutletStatus) bool { return k.Name == o.Name && k.Module == o.Module })
		if at < 0 {
			b.Outlets = append(b.Outlets, o)
			continue
		}
		known := &b.Outlets[at]
		if known.Reason == "" && o.Reason != "" {
			known.Node, known.Since, known.Reason, known.NextAttempt = o.Node, o.Since, o.Reason, o.NextAttempt
		}
		known.Backlog = max(known.Backlog, o.Backlog) // the replicas of a module count the same log
	}
	for _, in := range other.Inlets {
		at := slices.IndexFunc(b.Inlets, func(k InletStatus) bool { return k.Name == in.Name })
		if at < 0 {
			b.Inlets = append(b.Inlets, in)
			continue
		}
		known := &b.Inlets[at]
		if slices.Index(inletStatesByPriority, in.State) > slices.Index(inletStatesByPriority, known.State) {
			known.Node, known.State, known.Since, known.Reason = in.Node, in.State, in.Since, in.Reason
		}
		known.Stored, known.Repeated = known.Stored+in.Stored, known.Repeated+in.Repeated
		known.Parked, known.Ignored = known.Parked+in.Parked, known.Ignored+in.Ignored
	}
	b.sort()
}

func (b *Brokers) sort() {
	slices.SortFunc(b.Outlets, func(x, y OutletStatus) int {
		return cmp.Or(strings.Compare(x.Name, y.Name), strings.Compare(x.Module, y.Module))
	})
	slices.SortFunc(b.Inlets, func(x, y InletStatus) int { return strings.Compare(x.Name, y.Name) })
}

// SubscriberName returns the name under which this broker connection subscribes to events, such as "outlet.billing".
func (o OutletStatus) SubscriberName() string { return OutletPrefix + o.Name }

// DescribeOverflow returns a sentence about a backlog that exceeds MaxBacklog, or "" for a smaller one.
func (o OutletStatus) DescribeOverflow() string {
	if o.Backlog <= o.MaxBacklog {
		return ""
	}
	return fmt.Sprintf("%d events of %s wait for outlet %s, which is more than its max_backlog; the module refuses writes once its disk is low",
		o.Backlog, o.Module, o.Name)
}

// Failing reports whether an error prevents receiving from the broker.
func (in InletStatus) Failing() bool { return in.State == inletFailing }

// AckedCount returns how many messages from the broker have been acknowledged.
func (in InletStatus) AckedCount() int64 { return in.Stored + in.Repeated + in.Parked + in.Ignored }
