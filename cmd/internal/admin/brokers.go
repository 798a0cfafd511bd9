package admin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/terminal"
	"holon/modules"
	"holon/modules/broker"
	"holon/transport/contract"
)

// Brokers are the outlets and inlets of one node, or of several after [SelectBrokers.Merge]. A node of an earlier release reports none.
type Brokers struct {
	Outlets []OutletStatus `json:"outlets,omitempty"`
	Inlets  []InletStatus  `json:"inlets,omitempty"`
}

// OutletStatus is the part of an outlet that sends the events of one module. Its backlog is that of its subscriber.
type OutletStatus struct {
	Name   string `json:"name"`
	Module string `json:"module"`
	// Kind is the kind of broker, and To the place there.
	Kind       string   `json:"kind"`
	To         string   `json:"to"`
	Topics     []string `json:"topics"`
	MaxBacklog int      `json:"max_backlog"`
	// Node reports the fields below. It is empty for an outlet that is only configured.
	Node string `json:"node,omitempty"`
	// Reason says why the events have been waiting since Since. It is empty while the broker takes them.
	Since  time.Time `json:"since,omitzero"`
	Reason string    `json:"reason,omitempty"`
	// NextAttempt is when the outlet tries again while its events wait. It is zero if that is not known.
	NextAttempt time.Time `json:"next_attempt,omitzero"`
	// Dropped counts the deliveries that MaxBacklog has removed. DroppedSince is the time of the oldest of their events.
	Dropped      int64     `json:"dropped,omitempty"`
	DroppedSince time.Time `json:"dropped_since,omitzero"`
}

// InletStatus is an inlet. Its counts begin when the node starts.
type InletStatus struct {
	Name   string `json:"name"`
	Module string `json:"module"`
	// Kind is the kind of broker, and From the place there.
	Kind   string   `json:"kind"`
	From   string   `json:"from"`
	Topics []string `json:"topics"`
	// Node reports the state. It is empty for an inlet that is only configured.
	Node     string    `json:"node,omitempty"`
	State    string    `json:"state,omitempty"`
	Since    time.Time `json:"since,omitzero"`
	Reason   string    `json:"reason,omitempty"`
	Stored   int64     `json:"stored"`
	Repeated int64     `json:"repeated"`
	Parked   int64     `json:"parked"`
	Ignored  int64     `json:"ignored"`
}

// OutletPrefix begins the subscriber name of an outlet. InletPrefix begins the name of an inlet on the map. No module has such a name.
const (
	OutletPrefix = "outlet."
	InletPrefix  = "inlet."
)

// inletStatesByPriority are in the order in which they stand for an inlet with several replicas: a later one hides an earlier one.
var inletStatesByPriority = []string{"standby", "paused", "connecting", "receiving", inletFailing}

const inletFailing = "failing"

// ConfiguredBrokers returns the configured outlets and inlets that run with the modules of these names, without any state.
func ConfiguredBrokers(p modules.Placement, names []string) (b Brokers) {
	for _, module := range names {
		for _, o := range p.Outlets {
			topics := slices.DeleteFunc(slices.Clone(o.Topics), func(t string) bool { return contract.TopicInfo{Name: t}.Module() != module })
			if len(topics) > 0 {
				b.Outlets = append(b.Outlets, OutletStatus{Name: o.Name, Module: module, Kind: o.Kind, To: o.Target.String(), Topics: topics, MaxBacklog: o.MaxBacklog})
			}
		}
		for _, in := range p.Inlets {
			if in.Module == module {
				b.Inlets = append(b.Inlets, configuredInlet(in))
			}
		}
	}
	b.sort()
	return b
}

func configuredInlet(in broker.Inlet) InletStatus {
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

// Merge adds what another node reports. Counts add up, and a node with a problem hides those without one.
func (b *Brokers) Merge(other Brokers) {
	for _, o := range other.Outlets {
		at := slices.IndexFunc(b.Outlets, func(k OutletStatus) bool { return k.Name == o.Name && k.Module == o.Module })
		if at < 0 {
			b.Outlets = append(b.Outlets, o)
			continue
		}
		known := &b.Outlets[at]
		if known.Reason == "" && o.Reason != "" {
			if known.Dropped == 0 {
				known.Node = o.Node
			}
			known.Since, known.Reason, known.NextAttempt = o.Since, o.Reason, o.NextAttempt
		}
		if o.Dropped > 0 && (known.Dropped == 0 || o.DroppedSince.Before(known.DroppedSince)) {
			known.Node, known.DroppedSince = o.Node, o.DroppedSince // a replay there clears its count
		}
		known.Dropped += o.Dropped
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

// Subscriber returns the name that --subscriber takes for the outlet.
func (o OutletStatus) Subscriber() string { return OutletPrefix + o.Name }

// DescribeDropped describes the dropped deliveries, and returns the arguments of the command that sends them again.
func (o OutletStatus) DescribeDropped() (description, replayArgs string) {
	description = fmt.Sprintf("outlet %s has dropped %s of %s, because its backlog was full (max_backlog)",
		o.Name, terminal.Plural(int(o.Dropped), "event", "events"), o.Module)
	return description, fmt.Sprintf("events replay --subscriber %s --since %s --node %s", o.Subscriber(), terminal.Timestamp(o.DroppedSince), o.Node)
}

// Failing reports whether the inlet cannot receive because of an error.
func (in InletStatus) Failing() bool { return in.State == inletFailing }

// AckedCount returns how many messages the inlet has acknowledged.
func (in InletStatus) AckedCount() int64 { return in.Stored + in.Repeated + in.Parked + in.Ignored }
