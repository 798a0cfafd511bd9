package model

import (
	"context"
	"hash/fnv"
	"log/slog"
	"time"

	"holon/transport/runtime/tenancy/closedtenants"
)

// Ports groups the database interfaces that a module's outbox and consumer use. Package eventlog implements each interface with a
// separate type, which the interface's comment names.
type Ports struct {
	// Shared is true if the database is on PostgreSQL, where several nodes use it at once.
	Shared    bool
	Log       LogPort
	Admin     AdminPort
	Poller    PollPort
	CatchUp   CatchUpPort
	Reconcile ReconcilePort
	Inbox     InboxPort
	Timers    TimerPort
	Jobs      JobPort
	History   History
	// Staging is used only on PostgreSQL.
	Staging StagingPort
	// Closed has the tenants whose work is dropped. It may be nil.
	Closed *closedtenants.Set
}

// LogPort stores a module's published events and their deliveries. The type eventStore of package eventlog implements it.
type LogPort interface {
	// Append adds an event, and a delivery for each subscriber, to the transaction that ctx belongs to. It sets the event's ID. It
	// calls committed with the deliveries after the commit, in the order of commits, and never after a rollback. committed must not
	// block.
	Append(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error

	// Open lists the open deliveries, which are those that are waiting or retrying. It returns up to limit of them with ids above
	// after, in ascending order and without their events.
	Open(ctx context.Context, after int64, limit int) ([]Delivery, error)

	// OpenOfTenant is like Open, for one tenant's deliveries to one subscriber. It is for SQLite only.
	OpenOfTenant(ctx context.Context, r TenantRange) ([]Delivery, error)

	// Load reads the event of each delivery from the log, and sets the delivery's field Event. The field stays nil if the log no
	// longer has the event.
	Load(ctx context.Context, deliveries []*Delivery) error

	// SaveOutcomes saves the results of delivery attempts (delivered, retrying or parked) in one transaction. It skips deliveries that no
	// longer exist.
	SaveOutcomes(ctx context.Context, outcomes []Outcome) error

	// Backlog counts the unfinished deliveries of each subscriber.
	Backlog(ctx context.Context) ([]Backlog, error)

	// TenantsWithBacklog returns the IDs of the tenants that have at least n open deliveries, not counting replays and outlets.
	TenantsWithBacklog(ctx context.Context, n int) ([]string, error)

	// Forget deletes old events from the log: up to limit events that are older than before and have no unfinished delivery. It
	// returns their number.
	Forget(ctx context.Context, before time.Time, limit int) (int, error)

	// AppendLast adds an event and its deliveries to the transaction of ctx. Unlike Append, it may assign the event's id as late as
	// the commit. On PostgreSQL that keeps the ids of one key's events in the order of commits.
	AppendLast(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error
	// Skip lets a reader of the log jump over the backlog of other subscribers. This subscriber has no waiting or retrying delivery
	// between the ids after and upTo.
	Skip(ctx context.Context, subscriber string, after int64) (upTo int64, err error)

	// MaintainIndexes does the work on the log's indexes that must not stop its writers, until that is done or ctx ends.
	MaintainIndexes(ctx context.Context, log *slog.Logger)
}

// AdminPort lists, retries, drops and replays deliveries, mostly for an operator's commands. The type adminStore of package eventlog
// implements it.
type AdminPort interface {
	// List returns the entries that match the filter, newest event first.
	List(ctx context.Context, f Filter) ([]Entry, error)
	// Tail returns up to limit events with ids above after, oldest first. If after is empty, it returns only the newest event.
	Tail(ctx context.Context, after string, limit int) ([]Event, error)
	// Event returns an event with its payload, or nil if the log has none with this id.
	Event(ctx context.Context, id string) (*Event, error)
	// Retry makes the matching retrying and parked deliveries due at once, resets their attempts, and returns them without their
	// events. It leaves those parked that the rules find to be overtaken.
	Retry(ctx context.Context, f Filter, rules RetryRules) (retried []Delivery, refused []Overtaken, err error)
	// LaterEvents returns what follows each of a subscriber's deliveries. It uses their fields EventID, Key and Reason.
	LaterEvents(ctx context.Context, subscriber string, deliveries []Delivery) ([]LaterEvents, error)
	// LaterArrival returns the id of an event with the given key that has arrived after a parked message, or ExpiredEvent, or "".
	LaterArrival(ctx context.Context, parkedEventID, key string) (string, error)
	// OvertakenInReplay returns some of the events that Replay would send for the first time, and after a later event of their key. It
	// leaves out those that accept allows.
	OvertakenInReplay(ctx context.Context, subscriber string, topics []string, f Filter, accept Accept) ([]Overtaken, error)
	// Drop permanently removes the matching waiting, retrying and parked deliveries, and returns their ids.
	Drop(ctx context.Context, f Filter) ([]int64, error)
	// Replay sends past events to one subscriber again. It creates a new delivery for each matching event of the topics, oldest first,
	// and tags it with the replay id. It returns the number of new deliveries. After the commit it passes them to committed, which
	// must not block.
	Replay(ctx context.Context, subscriber, replay string, topics []string, f Filter, committed func([]Delivery)) (int, error)
}

// ReconcilePort has the database operations that repair a subscriber after a restore from a backup. They compare the publisher's event
// log with the subscriber's record of handled events. The type reconcileStore of package eventlog implements it.
type ReconcilePort interface {
	// These methods use the publisher's event log:

	// RecordStart records the id of the log's newest event when the module starts. A restore from a backup may have lost events just after
	// that id, which the method Gaps reports. RecordStart is called at each start, before any delivery.
	RecordStart(ctx context.Context) error
	// Gaps returns the ranges of event ids in which a restore from a backup may have lost events. There is one range for each start of
	// the module: from the last event before the start to the first event after it.
	Gaps(ctx context.Context) ([]Gap, error)
	// Unknown takes event ids, and returns the ids that the log has lost or never had. Events that were deleted because of their age
	// are not returned.
	Unknown(ctx context.Context, events []string) ([]string, error)
	// Delivered returns up to limit finished deliveries to a subscriber, oldest first. It includes only events whose id is greater
	// than the argument after, and whose time is not before the argument since.
	Delivered(ctx context.Context, subscriber, after string, since time.Time, limit int) ([]Delivery, error)
	// Redeliver delivers events once more: it creates a new delivery for the event of each given delivery, tagged with the replay id. It
	// calls committed with the new deliveries after the commit.
	Redeliver(ctx context.Context, subscriber, replay string, of []Delivery, committed func([]Delivery)) error

	// These methods use the subscriber's inbox, its record of handled events:

	// StoreID returns an id of the subscriber's PostgreSQL database, which is the same on all nodes. With this id, a publisher checks
	// that database for a restore only once, and not once for each node. On SQLite the id is empty, because the file may have been
	// replaced before any start.
	StoreID() string
	// Latest returns the id of the newest event that a subscriber has handled, or "".
	Latest(ctx context.Context, subscriber string) (event string, err error)
	// Handled lists the ids of events that a subscriber has handled, oldest first. It returns up to limit ids that are greater than
	// the argument after. It omits events that were recorded without their key, because the subscriber cannot undo them.
	Handled(ctx context.Context, subscriber, after string, limit int) ([]string, error)
	// Missed takes event ids, and returns the ids of the events that the subscriber has not handled.
	Missed(ctx context.Context, subscriber string, events []string) ([]string, error)
	// HandledKeysInGaps finds events that a subscriber has handled although the publisher's log has lost them. It searches the id ranges
	// gaps, and returns up to limit keys of such events.
	HandledKeysInGaps(ctx context.Context, subscriber string, gaps []Gap, limit int) (keys []string, err error)
	// DeleteReceiptsInGaps deletes the records that a subscriber has handled certain events: the events of the given keys in the id ranges
	// gaps. This is the last step of repairing these keys after a restore. Afterwards the method HandledKeysInGaps no longer returns the
	// keys.
	DeleteReceiptsInGaps(ctx context.Context, subscriber string, gaps []Gap, keys []string) error

	// The following methods serve both the publisher's event log and the subscriber's inbox.

	// Epoch returns an opaque value that changes whenever the database may have been restored from a backup.
	Epoch(ctx context.Context) (string, error)
	// Checkpoint returns an event id slightly below the one that is stored under a name. After a restore from a backup, publisher and
	// subscriber compare their events from the result on. Every event that was committed after the id was stored has an id above the
	// result. If nothing is stored under the name, the result is lower than all event ids.
	Checkpoint(ctx context.Context, name string) (after string, err error)
	// SetCheckpoint stores an event id under a name. After a restore from a backup, publisher and subscriber compare their events from
	// that id on.
	//
	// Pass an earlier result of the method Epoch as epoch. If the database may have been restored since that call, nothing is stored.
	// If epoch is empty, the id is stored only if the name has none yet.
	SetCheckpoint(ctx context.Context, name, event, epoch string) error

	// Rewind marks some handled events as not handled, before a subscriber deletes its data for their keys. It selects the events of
	// the given keys in the id ranges gaps, and tags the inbox's records of these events with the replay id.
	//
	// checkpoint names the stored event id at which the next comparison with the publisher's log starts. Rewind moves that id back to
	// the last handled event before the ranges.
	Rewind(ctx context.Context, subscriber, checkpoint, replay string, gaps []Gap, keys []string) error
}

// InboxPort records which events a module's subscribers have handled, so that duplicate deliveries are skipped. Each record is a Receipt.
// The type inbox of package eventlog implements it.
type InboxPort interface {
	// HasReceipt reports whether the subscriber named in r has already handled the event named in r.
	HasReceipt(ctx context.Context, r Receipt) (bool, error)
	// HandleOne runs the event handler fn, unless the event that r names was handled already. It reports whether fn ran. It records the
	// event as handled in the same transaction as fn's changes. If HandleOne returns nil, that transaction has committed.
	HandleOne(ctx context.Context, r Receipt, fn func(context.Context) error) (ran bool, err error)
	// HandleBatch runs several event handlers in one transaction, and skips each event that was handled already. It sets Effect.IsNew for
	// each new event. If one handler fails, HandleBatch rolls back all of them and returns an error. Each handler gets the values of its
	// own Effect.Context.
	HandleBatch(ctx context.Context, effects []*Effect) error
	// ForgetReceipts deletes up to limit records of handled events that are older than before, and returns their number.
	ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
	// HandleInSequence runs effects one after another, each as HandleOne does, and returns the result of the last. Before an effect
	// commits, it calls takeNext for the next effect, or nil. resolveNext(true) means that the commit has succeeded, and the next effect
	// follows. resolveNext(false) gives the next effect back, because the current one must run again. It is for PostgreSQL only.
	HandleInSequence(first *Effect, takeNext func() *Effect, resolveNext func(follows bool)) error
}

// TimerPort stores a module's timers, which are events scheduled to be published later. The type timerStore of package eventlog
// implements it.
type TimerPort interface {
	// SetTimer writes a timer in the transaction that ctx belongs to, and replaces a timer with the same topic and key. committed is called
	// after the commit, and must not block.
	SetTimer(ctx context.Context, t Timer, committed func()) error
	// DropTimer removes a timer in the transaction that ctx belongs to, and reports whether it existed.
	DropTimer(ctx context.Context, topic, key string) (bool, error)
	// DueTimers returns up to limit timers of the topics whose due time is not later than the argument by, earliest first. The timers of
	// other topics are left to the release that has them. next is the due time of the earliest timer that is not due yet.
	DueTimers(ctx context.Context, topics []string, by time.Time, limit int) (due []Timer, next time.Time, err error)
	// DueTimersExcept is like DueTimers, and leaves out the tenants with the given IDs. It may have to read all their due timers.
	DueTimersExcept(ctx context.Context, tenants, topics []string, by time.Time, limit int) ([]Timer, error)
	// Fire deletes the given timers and calls fn with the stored version of each, all in one transaction. It skips a timer that was
	// rescheduled or canceled since it was read.
	Fire(ctx context.Context, due []Timer, fn func(context.Context, Timer) error) error
	// PostponeTimer gives a timer that could not fire a later due time, and saves its Trace. It skips a timer as Fire does.
	PostponeTimer(ctx context.Context, t Timer, until time.Time) error
	// Timers returns up to limit timers, earliest first. An empty topic matches all. key is a tenancy.Pattern.
	Timers(ctx context.Context, topic, key string, limit int) ([]Timer, error)
	// CountTimers counts the timers up to a limit, and returns the due time of the first.
	CountTimers(ctx context.Context, limit int) (int, time.Time, error)
	// MoveTimer changes a timer's due time, or removes the timer if due is zero. It reports whether the timer existed.
	MoveTimer(ctx context.Context, topic, key string, due time.Time) (bool, error)
}

// CatchUpPort creates the deliveries that a new subscriber has missed, because the publishing node did not know that subscriber yet.
// The type catchUpStore of package eventlog implements it.
type CatchUpPort interface {
	// RecordSubscription records that a subscriber listens to a topic, and returns the time at which that was first recorded.
	RecordSubscription(ctx context.Context, subscriber, topic string) (since time.Time, err error)
	// HasMissingDeliveries reports whether the subscriber has missed events: the log has events of the topics for which no delivery to the
	// subscriber was created.
	HasMissingDeliveries(ctx context.Context, subscriber string, topics []string) (bool, error)
	// CatchUp creates the deliveries that a subscriber has missed, and returns their number. since has the time from which to start,
	// for each topic. The new deliveries are merged with the subscriber's unfinished deliveries in event order. On SQLite, the caller
	// has no delivery to the subscriber in flight meanwhile.
	CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (int, error)
}

// PollPort lets several nodes deliver from one event log on PostgreSQL. The event keys are hashed into shards, and each node delivers
// some of the shards. The type deliveryPoller of package eventlog implements it.
//
// Two nodes may briefly deliver the same shard, for example after a node has joined or was frozen. That only costs duplicate work:
// both send a key's events in order, and the subscriber skips duplicates.
//
// If the server has a synchronous standby, Poll and Next return only deliveries that the standby has. They fail while it is down.
type PollPort interface {
	// Heartbeat takes or renews a node's lease, which registers the node as delivering from this log. It also returns the current
	// state of the log. The relay calls it every second.
	Heartbeat(ctx context.Context, node string, during time.Duration) (Heartbeat, error)
	// EndLease ends a lease at once, and deletes those that expired long ago.
	EndLease(ctx context.Context, node string) error
	// LastID returns the highest id that was assigned to a delivery, committed or not.
	LastID(ctx context.Context) (int64, error)
	// Poll returns the first waiting and retrying deliveries that match p, ordered by id. It also returns the log's version (Revision)
	// from the same snapshot. A new version shows the caller that the log was restored, or changed by an operator.
	Poll(ctx context.Context, p Poll) ([]Delivery, Revision, error)
	// Next returns the oldest waiting and retrying deliveries to a subscriber for each of the given event keys.
	Next(ctx context.Context, subscriber string, keys []string) (Page, error)
	// Confirm returns nil once a failover to the standby cannot lose anything that the caller has read from the module's database. epoch
	// is a result of ReconcilePort.Epoch from before those reads. A plain read may see commits that the standby lacks.
	Confirm(ctx context.Context, epoch string) error
}

// Outcome is the result of a delivery, as the log saves it.
type Outcome struct {
	ID    int64
	State State // Delivered, Retrying or Parked
	// Attempts is the number of failed attempts, Reason the last error, and Due the time of the next attempt. They are set only for
	// the states Retrying and Parked.
	Attempts int
	Reason   string
	Due      time.Time
	// Epoch lets the store ignore this result if the database was restored from a backup after the delivery was read. It is the value
	// that ReconcilePort.Epoch returned at the time of that read. It is empty on SQLite.
	Epoch string
}

// Backlog counts one subscriber's unfinished deliveries in one log.
type Backlog struct {
	Subscriber string
	// Open counts the waiting and retrying deliveries. Replays counts how many of these deliveries resend an earlier event. Oldest is
	// the time of the oldest waiting or retrying event, not counting replays. It is zero if there is no such event.
	Open, Replays int
	Oldest        time.Time
	Parked        int
	// Retrying counts the open deliveries that have failed at least once.
	Retrying int
}

// Filter selects the events and deliveries that match all its fields. A zero field matches everything.
type Filter struct {
	ID    string
	Topic string
	// Key is the author's key, and matches that key of every tenant. Tenant is a tenant's ID.
	Key, Tenant string
	Subscriber  string
	State       State
	// Since and Until bound the event's time. Since is inclusive, and Until is exclusive.
	Since, Until time.Time
	// Before selects only events older than the event with this id. Use it to get the next page of a list.
	Before string
	// Limit is the number of entries after which List stops, or 0 for no limit. List never splits the entries of one event, so it may
	// return more. The other methods ignore Limit.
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
	// WasOvertaken is true if the log has noted, before deleting events, that one has overtaken this parked delivery.
	WasOvertaken bool
}

// Effect is one call of an event handler. It runs in the same transaction that writes its Receipt, which records the event as handled.
type Effect struct {
	Receipt
	// Context supplies the context values for the event's handler. The store adds the transaction, and passes the result to Run.
	Context context.Context
	Run     func(context.Context) error
	// Pipelined lets the store send the handler's writes later, together with those of other handlers. The handler then does not see their
	// errors.
	Pipelined bool
	// IsNew is true if the event had not been handled before. The store sets it before it runs the handler.
	IsNew bool
	// Successors are the effects of the next events with the same key. The store may ignore them, or run the first few after this
	// effect, and count those in SuccessorsDone. It must not commit a successor without all effects before it.
	Successors     []*Effect
	SuccessorsDone int
}

// Receipt records that a subscriber has handled an event, so that a duplicate delivery is skipped.
type Receipt struct {
	Subscriber, Event, Replay string
	// Key is the event's key. It is needed to undo the event if the publisher loses that event in a restore from a backup. So it is
	// set only for a subscriber that can undo events, which requires a modules.Forget handler.
	Key string
	// Timer is the id of the timer that published the event, or empty. A timer may fire again after its database was restored from a
	// backup. The subscriber recognizes the second event by this id, and skips it.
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
	// Trace is the W3C traceparent of the request that has set the timer, or empty. That request's context values follow in a third
	// line, if it has any.
	Trace string
}

// Gap is a range of event ids in which the log has no events. Both bounds are exclusive.
type Gap struct {
	After  string `cbor:"1,keyasint"`
	Before string `cbor:"2,keyasint"`
}

// Page is one page of a query for waiting and retrying deliveries. A page never skips ahead within an event key: with each delivery it
// includes all earlier committed and unfinished deliveries of that key.
type Page struct {
	Open []Delivery
	// Deep lists the event keys that may have more waiting deliveries than this page includes.
	Deep []string
}

// Shards is the number of partitions into which event keys are hashed on PostgreSQL, so that nodes can divide the deliveries. It
// cannot change, because each stored delivery has its shard number.
const Shards = 64

// ShardOf returns the shard of an event key.
func ShardOf(key string) int64 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(key)) // never fails
	return int64(h.Sum32() % Shards)
}

// Revision is a version number of an event log on PostgreSQL. It changes after a restore from a backup, and after an operator's
// command. A relay then knows that the deliveries in its memory may be stale.
type Revision struct {
	// Epoch changes whenever the database may have been restored from a backup. Changes counts how often an operator has changed
	// deliveries.
	Epoch   string
	Changes int64
}

// Heartbeat is the current state of an event log on PostgreSQL. Each node that delivers from the log holds a lease there, and reads
// this state at each renewal.
type Heartbeat struct {
	Revision
	// Nodes are the names of the nodes that have a lease, sorted.
	Nodes []string
	// LastID is the highest id assigned to a delivery, committed or not. Horizon is the id up to which the list of deliveries is
	// complete, because all transactions that got such ids have ended. Only a restore of the database can add a delivery at or below
	// Horizon.
	LastID, Horizon int64
	// NextTimer is the due time of the first timer, or zero.
	NextTimer time.Time
}

// TenantRange selects the first Limit open deliveries of a tenant with ids above After, up to and including UpTo. The empty Tenant stands
// for the keys that belong to none.
type TenantRange struct {
	Subscriber, Tenant string
	After, UpTo        int64
	Limit              int
}

// Poll is a query for the waiting and retrying deliveries to one subscriber.
type Poll struct {
	Subscriber string
	Shards     []int64
	// The query selects only deliveries with ids above After. It leaves out the delivery ids in SkipIDs and the event keys in
	// SkipKeys.
	After    int64
	SkipIDs  []int64
	SkipKeys []string
	// The query leaves out the tenants with the IDs in Tenants. If OnlyTenants is true, it leaves out all others instead.
	Tenants     []string
	OnlyTenants bool
	Limit       int
	// Events makes the store return each delivery's event too. The store may omit large events, which the caller then reads with Load.
	Events bool
}
