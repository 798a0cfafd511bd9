// Package storedwork is how package release reaches the work that waits in a module's database: deliveries, staged events, timers, stored
// replies and the runs of flows. The component that owns a table implements these interfaces, so its SQL stays in its package. The package
// is not for delivering or running that work.
package storedwork

import (
	"context"

	"holon/transport/runtime/delivery/model"
)

// Kind is one kind of stored work. The data may be from an earlier release, and may lack the kind's table.
type Kind interface {
	// Count returns how much of the selected work still waits.
	Count(ctx context.Context, d Data, s Selection) (int, error)
	// Describe calls fn for each selected payload that was encoded from a type of a contract. fn must not use d.
	Describe(ctx context.Context, d Data, s Selection, fn func(Payload)) error
	// Rekey makes the work that is stored under the name of the module from available to the module to.
	Rekey(ctx context.Context, d Data, from, to string) error
}

// Selection selects work. The zero value selects all of it.
type Selection struct {
	// Topic limits it to the work that needs the program to have that topic. It is the name under which the topic is stored.
	Topic string
	// Subscriber limits it further, to the work that needs that subscriber's handler of the topic.
	Subscriber string
	// Method limits it to the stored replies of a method. It is the method's name without the module, which may have had other names.
	Method string
}

// Payload is a stored event or reply.
type Payload struct {
	// Key is the key of an event.
	Key  string
	Data []byte
	// Values are the context values of an event, as callctx.EncodedValuesOf returns them.
	Values string
	// IsForeign is true if an external system has encoded the data.
	IsForeign bool
}

// EventLog has the kinds of work in a module's event log, and the inbox.
type EventLog struct {
	Deliveries Deliveries
	Staged     Kind
	Timers     Timers
	Inbox      Inbox
	Brokers    Brokers
	// These are the waiting events, the staged events and the timers as [Keyed] work.
	KeyedEvents, KeyedStaged, KeyedTimers Keyed
}

// Deliveries are the events that wait for a subscriber. Their methods must run in a transaction.
type Deliveries interface {
	Kind
	// BeginChange precedes a change of deliveries or timers. The relays of all replicas will read their deliveries again, and another
	// replica's change waits until the transaction ends.
	BeginChange(ctx context.Context, d Data) error
	// Move gives the selected deliveries to another subscriber. s must have a topic and a subscriber.
	Move(ctx context.Context, d Data, s Selection, subscriber string) error
	// Park parks the selected deliveries. s must have a topic.
	Park(ctx context.Context, d Data, s Selection, reason string) error
	// LastEventID returns the highest ID of an event that a subscriber may have handled.
	LastEventID(ctx context.Context, d Data) (string, error)
}

// Timers are the events that are to be published later.
type Timers interface {
	Kind
	// ChangeKeys gives timers of a topic new keys. A new key may be the old key of another of these timers. It must run in a transaction.
	ChangeKeys(ctx context.Context, d Data, topic string, changes []KeyChange) error
}

// Replies are the stored replies of a module.
type Replies interface {
	Kind
	Keyed
}

// KeyChange is the old and the new key of a timer.
type KeyChange struct{ From, To string }

// Brokers counts what is stored under the names of inlets and outlets.
type Brokers interface {
	CountInlet(ctx context.Context, d Data, inlet string) (InletCounts, error)
	// CountUnsent counts the events that wait for an outlet.
	CountUnsent(ctx context.Context, d Data, outlet string) (int, error)
}

// InletCounts has the Receipts and Positions by which an inlet recognizes a repeated message, and the Parked messages that only it can retry.
type InletCounts struct{ Receipts, Positions, Parked int }

// ParkedMessagePrefix begins the payload of an event that stands for a message which an inlet could not convert.
const ParkedMessagePrefix = "parked message: "

// Inbox records which events a module's subscribers have handled.
type Inbox interface {
	Find(ctx context.Context, d Data, r model.Receipt) (Handling, error)
}

// Handling says how far a subscriber has come with an event.
type Handling int

// The handling is Unknown if the data has no inbox that this node can read.
const (
	Unknown Handling = iota
	NotBegun
	Running
	Handled
)
