package events

import (
	"cmp"
	"errors"
	"time"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/reconcile"
	"holon/transport/runtime/delivery/relay"
)

// These aliases export the types that are needed to implement a store, a publisher or an operator's tool. Package internal/model
// defines them, and documents their fields and methods.
type (
	// Event is a published event as it is stored and sent: the JSON payload with its metadata.
	Event = model.Event
	// Delivery is an event on its way to one subscriber.
	Delivery = model.Delivery
	// State says how far a delivery has got: waiting, running, retrying, parked, delivered or dropped.
	State = model.State
	// Settings configure retries, timeouts, retention and limits of event delivery. The fields are:
	//   - Retry []time.Duration: the delay after each failed attempt. After the last attempt, the delivery is parked.
	//   - Timeout time.Duration: the time limit of a job, of the wait for the database, and of a handler.
	//   - Keep time.Duration: how long delivered events stay in the log.
	//   - MaxBacklog int: the number of waiting and retrying deliveries at which a module refuses to publish.
	//   - MinFree int64: the free disk space, in bytes, below which a module refuses to publish.
	//   - Park []string: the ids of events that are parked without being sent.
	Settings = model.Settings

	// Ports groups the interfaces through which an Outbox and a Consumer use a module's database, with one interface for each concern.
	Ports = model.Ports
	// History is what a module's database knows about the other releases of the program.
	History = model.History
	// Outcome is the result of a delivery, as the log saves it.
	Outcome = model.Outcome
	// Backlog counts one subscriber's unfinished deliveries in one log.
	Backlog = model.Backlog
	// Filter selects the events and deliveries that an operator's command applies to.
	Filter = model.Filter
	// Entry is an event with the state of its delivery to one subscriber.
	Entry = model.Entry
	// Effect is one call of an event handler. It runs in the same transaction that records the event as handled.
	Effect = model.Effect
	// Receipt records that a subscriber has handled an event, so that a duplicate delivery is skipped.
	Receipt = model.Receipt
	// Claim is a lease on running the job of one event.
	Claim = model.Claim
	// RunningJob identifies a job that a subscriber is running.
	RunningJob = model.RunningJob
	// Timer is an event that is to be published at a given time.
	Timer = model.Timer
	// Gap is a range of event ids in which the log has no events.
	Gap = model.Gap
	// Heartbeat is the current state of an event log on PostgreSQL. Each node that delivers from the log holds a lease there, and
	// reads this state at each renewal.
	Heartbeat = model.Heartbeat
	// Revision is a version number of an event log on PostgreSQL. It changes after a restore from a backup, and after an operator's
	// command. A relay then knows that the deliveries in its memory may be stale.
	Revision = model.Revision
	// Poll is a query for unfinished deliveries in an event log on PostgreSQL.
	Poll = model.Poll
	// Page is one page of the unfinished deliveries in an event log on PostgreSQL.
	Page = model.Page

	// Publisher is what the relay needs to reach subscribers.
	Publisher = model.Publisher
	// PartialError is the error of a Publish in which some messages failed. It has the result of each message.
	PartialError = model.PartialError
	// RefusedError is a subscriber's negative response to one message.
	RefusedError = model.RefusedError
	// ReconcileRequest is sent by a publishing node to compare its event log with what a subscriber has handled, after a restore from
	// a backup.
	ReconcileRequest = model.ReconcileRequest
	// ReconcileResponse is the subscriber's report of which events it has handled, in reply to a ReconcileRequest.
	ReconcileResponse = model.ReconcileResponse
	// StateProvider returns a module's current state for some event keys, in the form of events. It is used to repair subscribers
	// after a restore.
	StateProvider = model.StateProvider

	// RelayState says whether a subscriber receives a module's events, and if not, why.
	RelayState = relay.RelayState
	// Comparison is the progress of a running comparison of a module's event log with a subscriber, as after a restore from a backup.
	Comparison = reconcile.Comparison
	// Traffic counts the delivered and the waiting events from one module to one subscriber.
	Traffic = relay.Traffic
)

// The states of a delivery.
const (
	Waiting   = model.Waiting
	Retrying  = model.Retrying
	Parked    = model.Parked
	Delivered = model.Delivered
	Dropped   = model.Dropped
	Running   = model.Running
)

// States returns the states that a Filter can select in a log. [Admin.List] also accepts Running.
func States() []State { return []State{Waiting, Retrying, Parked, Delivered} }

// Shards is the number of partitions into which event keys are hashed on PostgreSQL, so that nodes can divide the deliveries. It
// cannot change, because each stored delivery has its shard number.
const Shards = model.Shards

// ShardOf returns the partition (shard) to which an event key is hashed. On PostgreSQL, nodes divide the deliveries among themselves
// by shard.
func ShardOf(key string) int64 { return model.ShardOf(key) }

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

// Refused wraps err for a Publisher to report that the receiver has rejected one event. This counts as a failed attempt: the event is
// retried, and becomes a dead letter after the last retry. The result has this effect only as an element of a [PartialError].
func Refused(err error) error { return model.NewRefusedError(model.VerdictRejected, err.Error()) }

// Permanent wraps err to report a failure that no retry can fix. If a job or a handler returns it, the event is parked at once. From a
// Publisher, it has this effect only as an element of a [PartialError].
func Permanent(err error) error {
	return model.NewPermanentError(cmp.Or(err, errNoReason))
}

// ErrPermanent parks an event at once, if the error of its job or handler wraps it. Unlike [Permanent], it leaves the error's status code
// intact, by which a flow judges a step.
var ErrPermanent = model.ErrPermanent

var errNoReason = errors.New("no reason given")

// RetryAfter wraps err, which may be nil, to request a pause that does not count as a failed attempt.
//
// If a job or a handler returns it, only that event waits, and later events with its key. From a Publisher, it makes the relay pause, for
// at most an hour. For an external system (an outlet), the relay then also lowers its send rate, as for [Throttled] with one event per
// request.
func RetryAfter(err error, pause time.Duration) error {
	return model.NewRateLimitError(cmp.Or(err, errNoReason).Error(), model.RateLimit{Pause: pause, EventsPerRequest: 1})
}

// RetryOf returns the pause that err requests through [RetryAfter], or 0, and whether err comes from [Permanent]. Only holon itself calls it.
func RetryOf(err error) (pause time.Duration, isPermanent bool) {
	return model.JobPauseOf(err), model.VerdictOf(err) == model.VerdictPermanent
}

// Throttled wraps err for a Publisher to report that an external receiver has hit its rate limit. The relay then slows down to the
// rate that the receiver allows. eventsPerRequest is the most events that one request carries. This does not count as a failed
// attempt.
func Throttled(err error, eventsPerRequest int) error {
	return model.NewRateLimitError(err.Error(), model.RateLimit{EventsPerRequest: max(eventsPerRequest, 1)})
}

// These aliases export the types that carry messages from a relay to a subscriber. Package internal/bus defines and documents them.
type (
	// Local is a Publisher and a message.Subscriber within one process.
	Local = bus.Local
	// Direct is the Publisher of a node. It sends to this process if the subscriber runs here, and otherwise to another node.
	Direct = bus.Direct
	// Transport sends an encoded batch of events to a subscriber on another node.
	Transport = bus.Transport
)

// ErrNobody is wrapped by the error of a Publish to a subscriber that does not run in this process.
var ErrNobody = bus.ErrNobody

// NewLocal returns an in-process message bus that has no subscriptions yet.
func NewLocal() *Local { return bus.NewLocal() }

// NewDirect returns a publisher that reaches subscribers in this process through local, and subscribers on other nodes through t.
func NewDirect(local *Local, t Transport) *Direct { return bus.NewDirect(local, t) }

// NewTransport returns a Transport that sends events over the node's RPC connections. remote is nil on a node without a cluster.
// subscribers must list the subscribers of every module of the program.
func NewTransport(d *rpc.Dispatcher, remote *rpc.Remote, subscribers []contract.Subscriber) Transport {
	return bus.NewTransport(d, remote, subscribers)
}
