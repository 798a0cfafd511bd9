package events

import (
	"hash/fnv"
	"time"

	"holon/transport/contract"
	"holon/transport/events/internal/bus"
	"holon/transport/events/internal/model"
	"holon/transport/events/internal/relay"
	"holon/transport/rpc"
)

// The data types and ports that a store, a publisher or an operator's tool works with. Package internal/model defines and documents them.
type (
	// Event is a fact in its envelope, as it is stored and sent.
	Event = model.Event
	// Delivery is an event on its way to one subscriber.
	Delivery = model.Delivery
	// State is the state of a delivery.
	State = model.State
	// Settings are the settings of deliveries that an operator may change.
	Settings = model.Settings

	// Ports are the parts of a module's database that an Outbox and a Consumer work with.
	Ports = model.Ports
	// Store is everything that an Outbox and a Consumer need of a module's database.
	Store = model.Store
	// Log is the part of a Store that every Outbox needs.
	Log = model.Log
	// LogAdmin is the part of a Log that serves an operator's commands.
	LogAdmin = model.LogAdmin
	// Inbox is the part of a Store that every Consumer needs.
	Inbox = model.Inbox
	// Outcome is the result of a delivery, as the log saves it.
	Outcome = model.Outcome
	// Backlog counts one subscriber's unfinished deliveries in one log.
	Backlog = model.Backlog
	// Filter selects events and deliveries.
	Filter = model.Filter
	// Entry is an event with the state of its delivery to one subscriber.
	Entry = model.Entry
	// Effect is the handling of one event, which runs in one transaction with its receipt.
	Effect = model.Effect
	// Receipt is the inbox's record that a subscriber has handled a delivery.
	Receipt = model.Receipt
	// Timer is an event that is to be published at a given time.
	Timer = model.Timer
	// Gap is a range of event ids in which the log has no events.
	Gap = model.Gap
	// Heartbeat is the state of a shared log.
	Heartbeat = model.Heartbeat
	// Revision changes whenever earlier reads of a shared log may have become stale.
	Revision = model.Revision
	// Poll selects open deliveries in a shared log.
	Poll = model.Poll
	// Page is a part of the open deliveries in a shared log.
	Page = model.Page

	// Publisher is what the relay needs to reach subscribers.
	Publisher = model.Publisher
	// PartialError has the result of each message of one Publish.
	PartialError = model.PartialError
	// RefusedError is a subscriber's negative response to one message.
	RefusedError = model.RefusedError
	// ReconcileRequest is a request to a subscriber during the reconciliation after a restore.
	ReconcileRequest = model.ReconcileRequest
	// ReconcileResponse is the response to a ReconcileRequest.
	ReconcileResponse = model.ReconcileResponse
	// StateProvider returns the current state of keys as events.
	StateProvider = model.StateProvider

	// RelayState says whether a subscriber receives a module's events, and if not, why.
	RelayState = relay.RelayState
	// Traffic counts the events that one module has delivered to one subscriber, and those that wait.
	Traffic = relay.Traffic
)

// The states of a delivery.
const (
	Waiting   = model.Waiting
	Retrying  = model.Retrying
	Parked    = model.Parked
	Delivered = model.Delivered
	Dropped   = model.Dropped
)

// States returns the states that a Filter can select.
func States() []State { return []State{Waiting, Retrying, Parked, Delivered} }

// Shards is the number of parts into which a shared log divides the keys. It cannot change, because each delivery stores its shard.
const Shards = model.Shards

// ShardOf returns the shard of a key.
func ShardOf(key string) int64 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(key)) // never fails
	return int64(h.Sum32() % Shards)
}

// DefaultSettings returns the settings that apply unless an operator changes them.
func DefaultSettings() Settings {
	return Settings{
		Retry:      []time.Duration{time.Second, 5 * time.Second, 30 * time.Second, 2 * time.Minute, 10 * time.Minute},
		Timeout:    30 * time.Second,
		Keep:       7 * 24 * time.Hour,
		MaxBacklog: 1_000_000,
		MinFree:    128 << 20, // space for what must still be written: effects, results of deliveries, journals
	}
}

// Refused wraps err as a Publisher's refusal of one event. It counts as an attempt: the event is retried, and parked after the last one.
func Refused(err error) error { return model.NewRefusal(model.VerdictRejected, err.Error()) }

// Permanent wraps err as a Publisher's refusal that no retry can change. The event is parked at once.
func Permanent(err error) error { return model.NewRefusal(model.VerdictPermanent, err.Error()) }

// RetryAfter wraps err as a Publisher's request to send nothing for a while, at most an hour. It does not count as an attempt. An outlet
// also slows down, as for [Throttled] with one event in a request.
func RetryAfter(err error, pause time.Duration) error {
	return model.NewRateLimited(err.Error(), model.RateLimit{Pause: pause, EventsPerRequest: 1})
}

// Throttled wraps err as the refusal of a receiver that limits the rate of requests, each of which carries up to eventsPerRequest events.
// The outlet slows down to the rate that the receiver allows. It does not count as an attempt.
func Throttled(err error, eventsPerRequest int) error {
	return model.NewRateLimited(err.Error(), model.RateLimit{EventsPerRequest: max(eventsPerRequest, 1)})
}

// The publishers of a node, and their transport. Package internal/bus defines and documents them.
type (
	// Local is a Publisher and a message.Subscriber within one process.
	Local = bus.Local
	// Direct is the Publisher of a node. It sends to this process if the subscriber runs here, and otherwise to another node.
	Direct = bus.Direct
	// Transport sends a batch to another node.
	Transport = bus.Transport
	// InstanceTransport is the part of a Transport that reaches a chosen instance.
	InstanceTransport = bus.InstanceTransport
	// FirstTransport is the part of a Transport that reaches nodes of release 0.1.
	FirstTransport = bus.FirstTransport
)

var (
	// ErrNobody is wrapped by the error of a Publish to a subscriber that does not run in this process.
	ErrNobody = bus.ErrNobody
	// ErrFirstRelease is wrapped by a Transport's error if the subscriber's node runs release 0.1.
	ErrFirstRelease = bus.ErrFirstRelease
)

// NewLocal returns a Local without subscriptions.
func NewLocal() *Local { return bus.NewLocal() }

// NewDirect returns a Direct that reaches other nodes through t, or only this process if t is nil. Unless t is an InstanceTransport, jobs are
// not divided among instances. Unless it is a FirstTransport, events for a node of release 0.1 wait for that node's upgrade.
func NewDirect(local *Local, t Transport) *Direct {
	full, isFull := t.(bus.FullTransport)
	if t != nil && !isFull {
		full = adaptTransport(t)
	}
	return bus.NewDirect(local, full)
}

// NewTransport returns the Transport of a node. remote is nil on a node without a cluster. subscribers are those of every module of the program.
func NewTransport(d *rpc.Dispatcher, remote *rpc.Remote, subscribers []contract.Subscriber) Transport {
	return bus.NewTransport(d, remote, subscribers)
}
