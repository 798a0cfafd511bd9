package eventlog

import (
	"context"
	"time"

	"holon/transport/events"
)

// With the methods in this file a Log is an events.Store, as earlier programs expect. Each forwards to one part of the Log.
var _ events.Store = (*Log)(nil)

// Deprecated: Use the field Shared of [Log.Ports].
func (l *Log) Shared() bool { return l.db.onPostgres }

// Deprecated: Use Poller.Enlist of [Log.Ports].
func (l *Log) Enlist(ctx context.Context, node string, during time.Duration) (relays []string, changes int64, err error) {
	return l.poller.Enlist(ctx, node, during)
}

// Deprecated: Use Log.Append of [Log.Ports].
func (l *Log) Append(ctx context.Context, e *events.Event, subscribers []string, committed func([]events.Delivery)) error {
	return l.events.Append(ctx, e, subscribers, committed)
}

// Deprecated: Use Log.AppendLast of [Log.Ports].
func (l *Log) AppendLast(ctx context.Context, e *events.Event, subscribers []string, committed func([]events.Delivery)) error {
	return l.events.AppendLast(ctx, e, subscribers, committed)
}

// Deprecated: Use Log.Open of [Log.Ports].
func (l *Log) Open(ctx context.Context, after int64, limit int) (open []events.Delivery, err error) {
	return l.events.Open(ctx, after, limit)
}

// Deprecated: Use Log.Skip of [Log.Ports].
func (l *Log) Skip(ctx context.Context, subscriber string, after int64) (upTo int64, err error) {
	return l.events.Skip(ctx, subscriber, after)
}

// Deprecated: Use Log.Load of [Log.Ports].
func (l *Log) Load(ctx context.Context, deliveries []*events.Delivery) error {
	return l.events.Load(ctx, deliveries)
}

// Deprecated: Use Log.Backlog of [Log.Ports].
func (l *Log) Backlog(ctx context.Context) (backlog []events.Backlog, err error) {
	return l.events.Backlog(ctx)
}

// Deprecated: Use Log.Settle of [Log.Ports].
func (l *Log) Settle(ctx context.Context, outcomes []events.Outcome) error {
	return l.events.Settle(ctx, outcomes)
}

// Deprecated: Use Log.Forget of [Log.Ports].
func (l *Log) Forget(ctx context.Context, before time.Time, limit int) (int, error) {
	return l.events.Forget(ctx, before, limit)
}

// Deprecated: Use Poller.Heartbeat of [Log.Ports].
func (l *Log) Heartbeat(ctx context.Context, node string, during time.Duration) (h events.Heartbeat, err error) {
	return l.poller.Heartbeat(ctx, node, during)
}

// Deprecated: Use Poller.LastID of [Log.Ports].
func (l *Log) LastID(ctx context.Context) (id int64, err error) {
	return l.poller.LastID(ctx)
}

// Deprecated: Use Poller.Poll of [Log.Ports].
func (l *Log) Poll(ctx context.Context, p events.Poll) (open []events.Delivery, revision events.Revision, err error) {
	return l.poller.Poll(ctx, p)
}

// Deprecated: Use Poller.Poll of [Log.Ports].
func (l *Log) Mine(ctx context.Context, subscriber string, parts []int64, after int64, limit int) (page events.Page, err error) {
	return l.poller.Mine(ctx, subscriber, parts, after, limit)
}

// Deprecated: Use Poller.Next of [Log.Ports].
func (l *Log) Next(ctx context.Context, subscriber string, keys []string) (events.Page, error) {
	return l.poller.Next(ctx, subscriber, keys)
}

// Deprecated: Use Admin.List of [Log.Ports].
func (l *Log) List(ctx context.Context, f events.Filter) (entries []events.Entry, err error) {
	return l.admin.List(ctx, f)
}

// Deprecated: Use Admin.Tail of [Log.Ports].
func (l *Log) Tail(ctx context.Context, after string, limit int) (tail []events.Event, err error) {
	return l.admin.Tail(ctx, after, limit)
}

// Deprecated: Use Admin.Event of [Log.Ports].
func (l *Log) Event(ctx context.Context, id string) (*events.Event, error) {
	return l.admin.Event(ctx, id)
}

// Deprecated: Use Admin.Retry of [Log.Ports].
func (l *Log) Retry(ctx context.Context, f events.Filter) (revived []events.Delivery, err error) {
	return l.admin.Retry(ctx, f)
}

// Deprecated: Use Admin.Drop of [Log.Ports].
func (l *Log) Drop(ctx context.Context, f events.Filter) (dropped []int64, err error) {
	return l.admin.Drop(ctx, f)
}

// Deprecated: Use Admin.DropOldest of [Log.Ports].
func (l *Log) DropOldest(ctx context.Context, subscriber string, after int64, limit int) (oldest []events.Delivery, err error) {
	return l.admin.DropOldest(ctx, subscriber, after, limit)
}

// Deprecated: Use Admin.Replay of [Log.Ports].
func (l *Log) Replay(ctx context.Context, subscriber, replay string, topics []string, f events.Filter, committed func([]events.Delivery)) (n int, err error) {
	return l.admin.Replay(ctx, subscriber, replay, topics, f, committed)
}

// Deprecated: Use CatchUp.Listen of [Log.Ports].
func (l *Log) Listen(ctx context.Context, subscriber, topic string) (since time.Time, err error) {
	return l.catchUp.Listen(ctx, subscriber, topic)
}

// Deprecated: Use CatchUp.Lacks of [Log.Ports].
func (l *Log) Lacks(ctx context.Context, subscriber string, topics []string) (lacks bool, err error) {
	return l.catchUp.Lacks(ctx, subscriber, topics)
}

// Deprecated: Use CatchUp.CatchUp of [Log.Ports].
func (l *Log) CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (n int, err error) {
	return l.catchUp.CatchUp(ctx, subscriber, since)
}

// Deprecated: Use Reconcile.Resume of [Log.Ports].
func (l *Log) Resume(ctx context.Context) error {
	return l.reconcile.Resume(ctx)
}

// Deprecated: Use Reconcile.Gaps of [Log.Ports].
func (l *Log) Gaps(ctx context.Context) (gaps []events.Gap, err error) {
	return l.reconcile.Gaps(ctx)
}

// Deprecated: Use Reconcile.Delivered of [Log.Ports].
func (l *Log) Delivered(ctx context.Context, subscriber, after string, since time.Time, limit int) (done []events.Delivery, err error) {
	return l.reconcile.Delivered(ctx, subscriber, after, since, limit)
}

// Deprecated: Use Reconcile.Again of [Log.Ports].
func (l *Log) Again(ctx context.Context, subscriber, replay string, of []events.Delivery, committed func([]events.Delivery)) error {
	return l.reconcile.Again(ctx, subscriber, replay, of, committed)
}

// Deprecated: Use Reconcile.Store of [Log.Ports].
func (l *Log) Store() string {
	return l.reconcile.Store()
}

// Deprecated: Use Reconcile.Latest of [Log.Ports].
func (l *Log) Latest(ctx context.Context, subscriber string) (event string, err error) {
	return l.reconcile.Latest(ctx, subscriber)
}

// Deprecated: Use Reconcile.Heard of [Log.Ports].
func (l *Log) Heard(ctx context.Context, subscriber string, gaps []events.Gap, limit int) (keys []string, err error) {
	return l.reconcile.Heard(ctx, subscriber, gaps, limit)
}

// Deprecated: Use Reconcile.Unhear of [Log.Ports].
func (l *Log) Unhear(ctx context.Context, subscriber string, gaps []events.Gap, keys []string) error {
	return l.reconcile.Unhear(ctx, subscriber, gaps, keys)
}

// Deprecated: Use Reconcile.Missed of [Log.Ports].
func (l *Log) Missed(ctx context.Context, subscriber string, ids []string) (missed []string, err error) {
	return l.reconcile.Missed(ctx, subscriber, ids)
}

// Deprecated: Use Reconcile.Epoch of [Log.Ports].
func (l *Log) Epoch(ctx context.Context) (epoch string, err error) {
	return l.reconcile.Epoch(ctx)
}

// Deprecated: Use Reconcile.Checkpoint of [Log.Ports].
func (l *Log) Checkpoint(ctx context.Context, name string) (after string, err error) {
	return l.reconcile.Checkpoint(ctx, name)
}

// Deprecated: Use Reconcile.SetCheckpoint of [Log.Ports].
func (l *Log) SetCheckpoint(ctx context.Context, name, event, epoch string) error {
	return l.reconcile.SetCheckpoint(ctx, name, event, epoch)
}

// Deprecated: Use Reconcile.Handled of [Log.Ports].
func (l *Log) Handled(ctx context.Context, subscriber, after string, limit int) (ids []string, err error) {
	return l.reconcile.Handled(ctx, subscriber, after, limit)
}

// Deprecated: Use Reconcile.Unknown of [Log.Ports].
func (l *Log) Unknown(ctx context.Context, ids []string) (unknown []string, err error) {
	return l.reconcile.Unknown(ctx, ids)
}

// Deprecated: Use Inbox.Has of [Log.Ports].
func (l *Log) Has(ctx context.Context, r events.Receipt) (has bool, err error) {
	return l.inbox.Has(ctx, r)
}

// Deprecated: Use Inbox.Once of [Log.Ports].
func (l *Log) Once(ctx context.Context, r events.Receipt, fn func(context.Context) error) (ran bool, err error) {
	return l.inbox.Once(ctx, r, fn)
}

// Deprecated: Use Inbox.OnceEach of [Log.Ports].
func (l *Log) OnceEach(ctx context.Context, effects []*events.Effect) error {
	return l.inbox.OnceEach(ctx, effects)
}

// Deprecated: Use Inbox.Claim of [Log.Ports].
func (l *Log) Claim(ctx context.Context, r events.Receipt, holder string, during time.Duration) (mine bool, err error) {
	return l.inbox.Claim(ctx, r, holder, during)
}

// Deprecated: Use Inbox.ForgetReceipts of [Log.Ports].
func (l *Log) ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error) {
	return l.inbox.ForgetReceipts(ctx, before, limit)
}

// Deprecated: Use Timers.SetTimer of [Log.Ports].
func (l *Log) SetTimer(ctx context.Context, t events.Timer, committed func()) error {
	return l.timers.SetTimer(ctx, t, committed)
}

// Deprecated: Use Timers.DropTimer of [Log.Ports].
func (l *Log) DropTimer(ctx context.Context, topic, key string) (bool, error) {
	return l.timers.DropTimer(ctx, topic, key)
}

// Deprecated: Use Timers.DueTimers of [Log.Ports].
func (l *Log) DueTimers(ctx context.Context, by time.Time, limit int) (due []events.Timer, next time.Time, err error) {
	return l.timers.DueTimers(ctx, by, limit)
}

// Deprecated: Use Timers.Timers of [Log.Ports].
func (l *Log) Timers(ctx context.Context, topic, key string, limit int) (set []events.Timer, err error) {
	return l.timers.Timers(ctx, topic, key, limit)
}

// Deprecated: Use Timers.CountTimers of [Log.Ports].
func (l *Log) CountTimers(ctx context.Context, most int) (n int, next time.Time, err error) {
	return l.timers.CountTimers(ctx, most)
}

// Deprecated: Use Timers.MoveTimer of [Log.Ports].
func (l *Log) MoveTimer(ctx context.Context, topic, key string, due time.Time) (was bool, err error) {
	return l.timers.MoveTimer(ctx, topic, key, due)
}

// Deprecated: Use Timers.Fire of [Log.Ports].
func (l *Log) Fire(ctx context.Context, due []events.Timer, fn func(context.Context, events.Timer) error) error {
	return l.timers.Fire(ctx, due, fn)
}

// Deprecated: Use Reconcile.Rewind of [Log.Ports].
func (l *Log) Rewind(ctx context.Context, subscriber, checkpoint, replay string, gaps []events.Gap, keys []string) error {
	return l.reconcile.Rewind(ctx, subscriber, checkpoint, replay, gaps, keys)
}
