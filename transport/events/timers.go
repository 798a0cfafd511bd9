package events

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"holon/transport/contract"
	"holon/transport/status"
)

// TimedLog is a Log that keeps what is to be announced later.
type TimedLog interface {
	// SetTimer writes a timer in the transaction that ctx belongs to, in the place of the one with its topic and key. committed is
	// called when it is on disk; it must not wait for anything.
	SetTimer(ctx context.Context, t Timer, committed func()) error
	// DropTimer removes a timer in the transaction that ctx belongs to, and reports whether it was there.
	DropTimer(ctx context.Context, topic, key string) (bool, error)
	// DueTimers returns up to limit timers that are due by a time, in that order, and when the first one after it is due.
	DueTimers(ctx context.Context, by time.Time, limit int) (due []Timer, next time.Time, err error)
	// Timers returns up to limit timers, the first due first, of all topics or keys where none is given.
	Timers(ctx context.Context, topic, key string, limit int) ([]Timer, error)
	// MoveTimer gives a timer another time, or removes it where that is the zero time, and reports whether it was there.
	MoveTimer(ctx context.Context, topic, key string, due time.Time) (bool, error)
	// Fire removes timers and runs fn for each as it is by then, all in one transaction. One that was moved or dropped meanwhile is passed over.
	Fire(ctx context.Context, due []Timer, fn func(context.Context, Timer) error) error
}

// Timer is an event that is to be announced at a time.
type Timer struct {
	// ID is given by the log when the timer is set. It stays when an operator moves the timer.
	ID         string
	Topic, Key string
	Due        time.Time
	Version    int64
	Schema     int
	Data       []byte
}

const (
	// fireBatch is how many timers go off in one transaction, for which the module's writers wait.
	fireBatch = 256
	// lookAtTimers is how often the time is looked at: a clock that is set wakes nobody.
	lookAtTimers = time.Minute
	// unfired is the pause when timers could not go off.
	unfired = time.Second
)

// timers are how the outbox waits for the next one.
type timers struct {
	wake chan struct{}
	// until is when it looks again by itself, in microseconds since 1970.
	until atomic.Int64
	// failing has a failure told once.
	failing trouble
}

// PublishAt sets a timer that announces an event at the given time. The timer is set if, and only if, the transaction of ctx commits. There is
// one timer for each topic and key, so a second call moves it. A time in the past means at once. The event's time is that of its
// announcement, which is late if the module did not run when the timer was due.
func (o *Outbox) PublishAt(ctx context.Context, at time.Time, f contract.Fact) error {
	log := o.store.timed
	if log == nil {
		return errNoTimers
	}
	data, err := o.encode(ctx, f)
	if err != nil {
		return err
	}
	t := Timer{Topic: f.Topic, Key: f.Key, Due: o.clock.dueTime(at).UTC().Truncate(time.Microsecond), Version: f.Version, Schema: f.Schema, Data: data}
	return log.SetTimer(ctx, t, func() {
		if t.Due.UnixMicro() < o.timers.until.Load() {
			o.timers.now()
		}
	})
}

// Cancel removes the timer that Later has set for a topic and key, in the transaction that ctx belongs to. It reports whether the timer was
// still waiting.
func (o *Outbox) Cancel(ctx context.Context, topic contract.AnyTopic, key string) (bool, error) {
	log := o.store.timed
	if log == nil {
		return false, errNoTimers
	}
	if !contract.InTransaction(ctx) {
		return false, fmt.Errorf("cancel %s: not inside a transaction: use the context that the write function was given", topic.Info().Name)
	}
	return log.DropTimer(ctx, topic.Info().Name, key)
}

var errNoTimers = errors.New("this event log keeps no timers")

// now has timers looked at.
func (t *timers) now() {
	select {
	case t.wake <- struct{}{}:
	default: // somebody has said so
	}
}

// keepTimers announces what is due until ctx ends.
func (o *Outbox) keepTimers(ctx context.Context, log TimedLog) {
	for {
		o.timers.until.Store(1<<63 - 1) // who sets a timer meanwhile may be missed by the look
		wait, err := o.fire(ctx, log)
		if err != nil && ctx.Err() == nil && o.timers.failing.again(err) {
			o.log.Error("could not send events that are due, trying again", "err", err)
		}
		if err == nil {
			if lasted, tell := o.timers.failing.over(); tell {
				o.log.Info("events that are due are sent again", "after", lasted)
			}
		}
		o.timers.until.Store(time.Now().Add(wait).UnixMicro())
		select {
		case <-ctx.Done():
			return
		case <-o.timers.wake:
		case <-time.After(wait):
		}
	}
}

// fire announces what is due, and returns after which time to look again. A clock that has jumped ahead makes nothing due before it is
// trusted.
func (o *Outbox) fire(ctx context.Context, log TimedLog) (wait time.Duration, err error) {
	if !o.leads() {
		return lookAtTimers, nil
	}
	for ctx.Err() == nil {
		now := o.clock.now()
		due, next, err := log.DueTimers(ctx, now, fireBatch)
		if err != nil {
			return unfired, err
		}
		if len(due) == 0 {
			if next.IsZero() {
				return lookAtTimers, nil
			}
			return min(max(next.Sub(now), 0), lookAtTimers), nil
		}
		if err := o.inadmissible(); err != nil {
			return unfired, err
		}
		if err := log.Fire(ctx, due, o.goOff); err != nil {
			return unfired, err
		}
	}
	return 0, nil
}

// goOff announces a timer's event. One whose topic this release does not have waits for a release that has it.
func (o *Outbox) goOff(ctx context.Context, t Timer) error {
	topic := o.topics[t.Topic]
	if topic == nil {
		o.log.WarnContext(ctx, "an event that is due has a topic that this release does not know: it waits for an hour", "topic", t.Topic, "key", t.Key)
		t.Due = t.Due.Add(max(time.Since(t.Due), 0) + time.Hour)
		return o.store.timed.SetTimer(ctx, t, func() {})
	}
	e := &Event{
		Topic: t.Topic, Key: t.Key, Version: t.Version, Schema: t.Schema, Time: time.Now().UTC().Truncate(time.Microsecond),
		Timer: t.ID, Data: t.Data,
	}
	return o.store.Append(ctx, e, topic.subscribers, topic.afterCommit(e))
}

// Timers returns up to limit timers of this node's modules, the first due first, of all topics or keys where none is given.
func (a *Admin) Timers(ctx context.Context, topic, key string, limit int) (all []Timer, err error) {
	if err := a.validateFilter(ctx, Filter{Topic: topic}); err != nil {
		return nil, err
	}
	for _, o := range a.outboxes {
		log := o.store.timed
		if log == nil {
			continue
		}
		some, err := log.Timers(ctx, topic, key, limit)
		if err != nil {
			return nil, fmt.Errorf("list timers of %s: %w", o.module, err)
		}
		all = append(all, some...)
	}
	slices.SortStableFunc(all, func(a, b Timer) int { return a.Due.Compare(b.Due) })
	return all[:min(len(all), limit)], nil
}

// MaxTimersCounted is where counting ends: a million that wait cost nothing.
const MaxTimersCounted = 10_000

// TimerCount is how many events a module is to announce later, MaxTimersCounted for that many or more, and when the next one is due.
type TimerCount struct {
	Module  string
	Waiting int
	Next    time.Time
}

// TimerCounts returns those of this node's modules that have any.
func (a *Admin) TimerCounts(ctx context.Context) (all []TimerCount, err error) {
	for _, o := range a.outboxes {
		log := o.store.counter
		if log == nil {
			continue
		}
		n, next, err := log.CountTimers(ctx, MaxTimersCounted)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", o.module, err)
		}
		if n > 0 {
			all = append(all, TimerCount{Module: o.module, Waiting: n, Next: next})
		}
	}
	return all, nil
}

// MoveTimer has a timer go off at another time, or never where that is the zero time. NotFound where there is none.
func (a *Admin) MoveTimer(ctx context.Context, topic, key string, due time.Time) error {
	if err := a.validateFilter(ctx, Filter{Topic: topic}); err != nil {
		return err
	}
	for _, o := range a.outboxes {
		log := o.store.timed
		if log == nil || o.topics[topic] == nil {
			continue
		}
		if !due.IsZero() {
			due = o.clock.dueTime(due)
		}
		was, err := log.MoveTimer(ctx, topic, key, due)
		if was {
			o.timers.now()
		}
		if was || err != nil {
			return err
		}
	}
	return status.New(status.NotFound, "timer_not_found", "no event of topic %q and key %q is due later", topic, key).
		With(status.DetailHint, "holon events due lists them")
}
