package model

import (
	"context"
	"time"
)

// Ports are the parts of a module's database, as holon's machinery uses them. eventlog.Log has one type for each. Package events converts a
// Store to Ports.
type Ports struct {
	// Shared is true if several nodes use the database at once, as on PostgreSQL.
	Shared    bool
	Log       LogPort
	Admin     AdminPort
	Poller    PollStore
	CatchUp   CatchUpStore
	Reconcile ReconcilePort
	Inbox     InboxPort
	Timers    TimerStore
}

// LogPort has the events and their deliveries.
type LogPort interface {
	DeliveryLog
	// AppendLast is like Append, but assigns the event's id as late as the commit.
	AppendLast(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error
	// Skip returns an id up to which the subscriber has no open delivery above after. It lets a reader jump over the backlog of others.
	Skip(ctx context.Context, subscriber string, after int64) (upTo int64, err error)
}

// AdminPort lists and changes deliveries.
type AdminPort interface {
	LogAdmin
	// DropOldest drops and returns up to limit of an outlet's oldest unfinished deliveries above an id. It leaves replays alone.
	DropOldest(ctx context.Context, subscriber string, after int64, limit int) ([]Delivery, error)
}

// ReconcilePort compares and corrects a log and an inbox.
type ReconcilePort interface {
	ReconcileStore
	// Rewind marks the receipts of some keys in the gaps with a replay id, so that their events count as missed. It moves the checkpoint
	// back to the last receipt before them.
	Rewind(ctx context.Context, subscriber, checkpoint, replay string, gaps []Gap, keys []string) error
}

// InboxPort has the receipts of events and the claims of jobs.
type InboxPort interface {
	Inbox
	JobStore
}

// FullStore has the methods of all Ports in one value. Those are three more than the released interface Store has, which cannot grow.
type FullStore interface {
	Store
	LogPort
	AdminPort
	ReconcilePort
}

// PortsOf returns Ports that all lead to one store.
func PortsOf(s FullStore) *Ports {
	return &Ports{Shared: s.Shared(), Log: s, Admin: s, Poller: s, CatchUp: s, Reconcile: s, Inbox: s, Timers: s}
}

// Store is everything that an outbox and a consumer need of a module's database. They also accept a plain Log or Inbox, and log a warning
// that names the features which are then missing.
type Store interface {
	Log
	Inbox
	JobStore
	TimerStore
	CatchUpStore
	ReconcileStore
	PollStore
	// Shared reports whether several nodes use the database at once, as on PostgreSQL.
	Shared() bool

	// AppendLast is like Append, but assigns the event's id as late as the commit.
	AppendLast(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error
	// Mine returns a page of the open deliveries to a subscriber in some shards. It is used only for a store without Poll.
	Mine(ctx context.Context, subscriber string, shards []int64, after int64, limit int) (Page, error)
}

// TimerStore has the timers of one module.
type TimerStore interface {
	// SetTimer writes a timer in the transaction that ctx belongs to, and replaces a timer with the same topic and key. committed is called
	// after the commit, and must not block.
	SetTimer(ctx context.Context, t Timer, committed func()) error
	// DropTimer removes a timer in the transaction that ctx belongs to, and reports whether it existed.
	DropTimer(ctx context.Context, topic, key string) (bool, error)
	// DueTimers returns up to limit timers that are due by a time, earliest first, and the due time of the first timer after that time.
	DueTimers(ctx context.Context, by time.Time, limit int) (due []Timer, next time.Time, err error)
	// Fire removes timers and calls fn with the current content of each, all in one transaction. It skips a timer that was moved or dropped.
	Fire(ctx context.Context, due []Timer, fn func(context.Context, Timer) error) error
	// Timers returns up to limit timers, earliest first. An empty topic or key matches all.
	Timers(ctx context.Context, topic, key string, limit int) ([]Timer, error)
	// CountTimers counts the timers up to a limit, and returns the due time of the first.
	CountTimers(ctx context.Context, limit int) (int, time.Time, error)
	// MoveTimer changes a timer's due time, or removes the timer if due is zero. It reports whether the timer existed.
	MoveTimer(ctx context.Context, topic, key string, due time.Time) (bool, error)
}

// JobStore ensures that a job runs only once.
type JobStore interface {
	// Has reports whether the inbox has a receipt.
	Has(ctx context.Context, r Receipt) (bool, error)
	// Claim reserves the job of a receipt for a holder, for a duration from now. It returns false while another holder has the claim. A
	// duration of 0 releases it. Claim may be called only if the store is shared.
	Claim(ctx context.Context, r Receipt, holder string, during time.Duration) (bool, error)
}

// CatchUpStore creates the deliveries that a new subscriber has missed.
type CatchUpStore interface {
	// Listen returns since when a subscriber has listened to a topic. The first call stores the current time in the inbox.
	Listen(ctx context.Context, subscriber, topic string) (since time.Time, err error)
	// Lacks reports whether the log has events of the topics without a delivery for the subscriber.
	Lacks(ctx context.Context, subscriber string, topics []string) (bool, error)
	// CatchUp creates deliveries for such events, from the given time of each topic on, and returns their number. It orders them by event
	// together with the open ones. Unless the store is shared, none of the subscriber's deliveries is in flight meanwhile.
	CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (int, error)
}

// ReconcileStore serves the reconciliation after a restore.
type ReconcileStore interface {
	// In the log:

	// Resume records the last event of the log. It is called at each start, before any delivery.
	Resume(ctx context.Context) error
	// Gaps returns the ranges of ids between the last event before each start and the first one after it.
	Gaps(ctx context.Context) ([]Gap, error)
	// Unknown returns those of the events that the log does not have, and has not removed for their age either.
	Unknown(ctx context.Context, events []string) ([]string, error)
	// Delivered returns up to limit finished deliveries to a subscriber, of events after an id and since a time, oldest first.
	Delivered(ctx context.Context, subscriber, after string, since time.Time, limit int) ([]Delivery, error)
	// Again creates new deliveries of the same events, under a replay id. It calls committed as Append does.
	Again(ctx context.Context, subscriber, replay string, of []Delivery, committed func([]Delivery)) error

	// In the inbox:

	// Store returns the identity of a shared database, so that a log is compared with it once and not with each node in turn. It is empty
	// for the database of a single node, which may have been replaced at each start.
	Store() string
	// Latest returns the id of the newest event that a subscriber has handled, or "".
	Latest(ctx context.Context, subscriber string) (event string, err error)
	// Handled returns up to limit events after an id that a subscriber has handled and can forget, oldest first.
	Handled(ctx context.Context, subscriber, after string, limit int) ([]string, error)
	// Missed returns those of the events that a subscriber has not handled.
	Missed(ctx context.Context, subscriber string, events []string) ([]string, error)
	// Heard returns up to limit keys of the events in the gaps that a subscriber has handled.
	Heard(ctx context.Context, subscriber string, gaps []Gap, limit int) (keys []string, err error)
	// Unhear removes a subscriber's receipts for the events of some keys in the gaps.
	Unhear(ctx context.Context, subscriber string, gaps []Gap, keys []string) error

	// On both sides. These methods and Unknown are called only if the store is shared or has Rewind:

	// Epoch returns a value that changes whenever the data may have been restored.
	Epoch(ctx context.Context) (string, error)
	// Checkpoint returns an id below those of all events that were committed after the checkpoint was set. If there is no such checkpoint,
	// the id is below those of all events.
	Checkpoint(ctx context.Context, name string) (after string, err error)
	// SetCheckpoint moves a checkpoint to an event, unless the epoch has changed. With an empty epoch it only creates a missing checkpoint.
	SetCheckpoint(ctx context.Context, name, event, epoch string) error
}

// PollStore serves the relays of a shared log. Each node delivers some of the shards. If two nodes claim the same shard, as after one has
// joined or was frozen, that only costs duplicate work: each sends a key's events in order, and receipts prevent a second effect.
type PollStore interface {
	// Enlist renews a node's lease for a duration from now, or ends it if that is 0. It returns all nodes with a lease, sorted, and how
	// often an operator has changed deliveries.
	Enlist(ctx context.Context, node string, during time.Duration) (nodes []string, changes int64, err error)
	// Heartbeat is like Enlist, and returns everything that a relay checks each second.
	Heartbeat(ctx context.Context, node string, during time.Duration) (Heartbeat, error)
	// LastID returns the highest id that was assigned to a delivery, committed or not.
	LastID(ctx context.Context) (int64, error)
	// Poll returns the first open deliveries that p selects, ordered by id, and the log's revision, both from one snapshot.
	Poll(ctx context.Context, p Poll) ([]Delivery, Revision, error)
	// Next returns the first open deliveries of some keys to a subscriber.
	Next(ctx context.Context, subscriber string, keys []string) (Page, error)
}

// Log is the event log of one module. It has the published events and their unfinished deliveries.
type Log interface {
	DeliveryLog
	LogAdmin
}

// DeliveryLog is the part of a Log that publishing and delivering need.
type DeliveryLog interface {
	// Append adds an event, and a delivery for each subscriber, to the transaction that ctx belongs to. It sets the event's ID. It
	// calls committed with the deliveries after the commit, in the order of commits, and never after a rollback. committed must not
	// block.
	Append(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error

	// Open returns up to limit waiting or retrying deliveries with ids above after, in ascending order and without their events.
	Open(ctx context.Context, after int64, limit int) ([]Delivery, error)

	// Load sets the Event of each delivery. It stays nil if the log no longer has the event.
	Load(ctx context.Context, deliveries []*Delivery) error

	// Settle saves the outcomes of deliveries in one transaction. It skips deliveries that no longer exist.
	Settle(ctx context.Context, outcomes []Outcome) error

	// Backlog counts the unfinished deliveries of each subscriber.
	Backlog(ctx context.Context) ([]Backlog, error)

	// Forget removes up to limit events that are older than before and have no delivery left, and returns their number.
	Forget(ctx context.Context, before time.Time, limit int) (int, error)
}

// Outcome is the result of a delivery, as the log saves it.
type Outcome struct {
	ID    int64
	State State // Delivered, Retrying or Parked
	// Attempts, Reason and Due are set for Retrying and Parked: the number of failed attempts, the last error, and the time of the
	// next attempt.
	Attempts int
	Reason   string
	Due      time.Time
	// Epoch is the epoch of a shared log at the time when the delivery was read. It is empty for other logs.
	Epoch string
}

// Backlog counts one subscriber's unfinished deliveries in one log.
type Backlog struct {
	Subscriber string
	// Open counts the waiting and retrying deliveries, and Replays those among them that a replay has created. Oldest is the time of
	// the oldest event of the others, or zero.
	Open, Replays int
	Oldest        time.Time
	Parked        int
}

// LogAdmin is the part of a Log that serves an operator's commands.
type LogAdmin interface {
	// List returns the entries that match the filter, newest event first.
	List(ctx context.Context, f Filter) ([]Entry, error)
	// Tail returns up to limit events with ids above after, oldest first. If after is empty, it returns only the newest event.
	Tail(ctx context.Context, after string, limit int) ([]Event, error)
	// Event returns an event with its payload, or nil if the log has none with this id.
	Event(ctx context.Context, id string) (*Event, error)
	// Retry makes the matching retrying and parked deliveries due at once, resets their attempts, and returns them without their
	// events.
	Retry(ctx context.Context, f Filter) ([]Delivery, error)
	// Drop permanently removes the matching waiting, retrying and parked deliveries, and returns their ids.
	Drop(ctx context.Context, f Filter) ([]int64, error)
	// Replay creates a new delivery to one subscriber for each matching event of the topics, oldest first and under the given replay
	// id. It returns their number, and calls committed as Append does.
	Replay(ctx context.Context, subscriber, replay string, topics []string, f Filter, committed func([]Delivery)) (int, error)
}

// Filter selects the events and deliveries that match all its fields. A zero field matches everything.
type Filter struct {
	ID         string
	Topic      string
	Key        string
	Subscriber string
	State      State
	// Since and Until bound the event's time. Since is inclusive, and Until is exclusive.
	Since, Until time.Time
	// Before selects only events older than the event with this id. Use it to get the next page of a list.
	Before string
	// Limit is the maximum number of entries that List returns. The other methods ignore it.
	Limit int
}

// Entry is an event with the state of its delivery to one subscriber. An event of a topic without subscribers has one entry, with an
// empty Subscriber and the state Delivered.
type Entry struct {
	Event      Event // without payload
	Subscriber string
	State      State
	Replay     string
	Attempts   int
	Due        time.Time
	Reason     string
}

// Inbox has the receipts of the events that one module has handled.
type Inbox interface {
	// Once runs fn in one transaction with the receipt, unless the receipt exists already. It reports whether fn ran. The writes of fn
	// are committed only if both fn and Once return nil.
	Once(ctx context.Context, r Receipt, fn func(context.Context) error) (ran bool, err error)
	// OnceEach is like Once for several effects in one transaction, and sets Ran of each. If one effect fails, it rolls back all and
	// returns an error. Each effect runs with the values of its own context.
	OnceEach(ctx context.Context, effects []*Effect) error
	// ForgetReceipts removes up to limit receipts that are older than before, and returns their number.
	ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
}

// Effect is the handling of one event, which runs in one transaction with its receipt.
type Effect struct {
	Receipt
	// Context is the context of the event's handler. Run gets a context with its values and with the transaction.
	Context context.Context
	Run     func(context.Context) error
	// Ran is false if the receipt existed already.
	Ran bool
}

// Receipt is the inbox's record that a subscriber has handled a delivery.
type Receipt struct {
	Subscriber, Event, Replay string
	// Key is the event's key. It is set only for a subscriber that can forget keys.
	Key string
	// Timer is the id of the event's timer. It is set if a second event of the same timer must have no effect.
	Timer string
}

// Timer is an event that is to be published at a given time.
type Timer struct {
	// ID is assigned by the log when the timer is set. It does not change when an operator moves the timer.
	ID         string
	Topic, Key string
	Due        time.Time
	Version    int64
	Schema     int
	Data       []byte
}

// Gap is a range of event ids in which the log has no events. Both bounds are exclusive.
type Gap struct {
	After  string `cbor:"1,keyasint"`
	Before string `cbor:"2,keyasint"`
}

// Page is a result of Store.Mine or Store.Next. For each key in it, it also has all earlier open deliveries that were committed.
type Page struct {
	Open []Delivery
	// Last is the highest id that was scanned, and More is true if higher ones exist.
	Last int64
	More bool
	// Deep lists the keys that have more open deliveries than were returned.
	Deep []string
}

// Shards is the number of parts into which a shared log divides the keys. It cannot change, because each delivery stores its shard.
const Shards = 64

// Revision changes whenever a relay's earlier reads of a shared log may have become stale.
type Revision struct {
	// Epoch is the result of Store.Epoch, and Changes counts how often an operator has changed deliveries.
	Epoch   string
	Changes int64
}

// Heartbeat is the state of a shared log.
type Heartbeat struct {
	Revision
	// Nodes are the names of the nodes that have a lease, sorted.
	Nodes []string
	// LastID is the result of Store.LastID. Every delivery with an id up to Horizon is committed, or never will be in this epoch.
	LastID, Horizon int64
	// NextTimer is the due time of the first timer, or zero.
	NextTimer time.Time
}

// Poll selects open deliveries to a subscriber.
type Poll struct {
	Subscriber string
	Shards     []int64
	// Only deliveries with ids above After are selected. SkipIDs and SkipKeys exclude further ones.
	After    int64
	SkipIDs  []int64
	SkipKeys []string
	Limit    int
	// Events requests the deliveries' events too. The store may still leave large ones to Load.
	Events bool
}
