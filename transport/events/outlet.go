package events

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// An outlet is a subscriber outside the program, such as a broker. It may be away for days, and must not stop the module. So its deliveries
// do not count towards Settings.MaxBacklog. They have a limit of their own, beyond which the oldest are dropped.

const (
	// outletPrefix begins the names of outlets. It tells those that are no longer configured.
	outletPrefix = "outlet."
	// outletGrace is how long a relay that stops waits for the answers of an outlet.
	outletGrace = 2 * time.Second
)

// outlet is what only the line of an outlet has. mu of the line guards it.
type outlet struct {
	limit   int
	counter prometheus.Counter
	dropped dropped
	// lacking is on while replicas that lack the outlet announce events. behind says that the line must catch up before it goes on.
	lacking rest
	behind  bool

	unequal, overflowing, untrimmed, limited trouble
}

// dropped describes the deliveries that were dropped and have not been replayed since.
type dropped struct {
	n int64
	// first and last are the lowest and the highest id of their events, and since is the time of the oldest. at is when the last was dropped.
	first, last string
	since, at   time.Time
}

func (d *dropped) add(e *Event, now time.Time) {
	if d.n == 0 {
		d.first = e.ID
	}
	if d.since.IsZero() || !e.Time.IsZero() && e.Time.Before(d.since) {
		d.since = e.Time
	}
	d.n, d.first, d.last, d.at = d.n+1, min(d.first, e.ID), max(d.last, e.ID), now
}

// expired reports whether the log may have forgotten the first of the events.
func (d *dropped) expired(keep time.Duration) bool { return time.Since(d.since) > keep }

// trimmedLog is a Log that drops the oldest deliveries of an outlet.
type trimmedLog interface {
	DropOldest(ctx context.Context, subscriber string, after int64, limit int) ([]Delivery, error)
}

// isOutlet reports whether a subscriber is an outlet, or was one.
func (o *Outbox) isOutlet(subscriber string) bool {
	if l := o.lines[subscriber]; l != nil {
		return l.outlet != nil
	}
	return strings.HasPrefix(subscriber, outletPrefix)
}

// trim drops what outlets have beyond their limits. Replays that are open neither count nor are dropped: they bring back what was dropped.
func (o *Outbox) trim(ctx context.Context, backlog []Backlog) {
	for _, b := range backlog {
		l := o.lines[b.Subscriber]
		if l == nil || l.outlet == nil || o.store.trimmed == nil || !l.leads() {
			continue
		}
		excess := b.Open - b.Replays + b.Parked - l.outlet.limit
		if excess <= 0 {
			l.outlet.overflowing.over()
			continue
		}
		if err := l.dropOldest(ctx, excess); err == nil {
			l.outlet.untrimmed.over()
		} else if ctx.Err() == nil && l.outlet.untrimmed.again(err) {
			o.log.ErrorContext(ctx, "could not drop the oldest deliveries of an outlet", "subscriber", l.name, "err", err)
		}
	}
}

// dropOldest drops n deliveries. Unlike an operator's Drop, that makes no other line read the log again.
func (l *line) dropOldest(ctx context.Context, n int) error {
	l.mu.Lock()
	before := l.outlet.dropped
	l.mu.Unlock()
	gone := make(map[int64]bool)
	defer func() {
		if len(gone) > 0 {
			l.remove(gone)
			l.tellDropped(ctx, before)
		}
	}()
	for after := int64(0); len(gone) < n; {
		oldest, err := l.outbox.store.trimmed.DropOldest(ctx, l.name, after, min(n-len(gone), cleanupBatchSize))
		if err != nil || len(oldest) == 0 {
			return err
		}
		l.outlet.counter.Add(float64(len(oldest)))
		now := time.Now()
		l.mu.Lock()
		for _, d := range oldest {
			gone[d.ID], after = true, d.ID
			l.outlet.dropped.add(d.Event, now)
		}
		l.mu.Unlock()
	}
	return nil
}

// tellDropped logs the replay that brings the dropped deliveries back: once a minute, and whenever the replay told before would miss some.
func (l *line) tellDropped(ctx context.Context, before dropped) {
	l.mu.Lock()
	d := l.outlet.dropped
	l.mu.Unlock()
	if d.n == 0 || !l.outlet.overflowing.again(nil) && d.since.Equal(before.since) {
		return
	}
	keep := l.outbox.settings.Keep
	hint := fmt.Sprintf("when the outlet sends again, run the earliest command that a node has logged for this outage: "+
		"holon events replay --subscriber %s --since %s", l.name, d.since.UTC().Format(time.RFC3339))
	if d.expired(keep) {
		hint = "dropped events that are older than delivery.keep are lost: raise that or max_backlog to lose no more; for the others, " + hint
	}
	l.outbox.log.ErrorContext(ctx, "an outlet has more deliveries than its max_backlog, so the oldest are dropped", "subscriber", l.name,
		"dropped", d.n, "max_backlog", l.outlet.limit, "keep", keep, "hint", hint)
}

// noteReplayed forgets what was dropped when its first event comes again, by a replay that was made after its last. Both ids are UUIDv7s.
// If the first cannot come again, any of them will do.
func (l *line) noteReplayed(it *queuedDelivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := &l.outlet.dropped
	if it.Replay > d.last && (it.EventID == d.first || d.expired(l.outbox.settings.Keep) && it.EventID <= d.last) {
		*d = dropped{}
	}
}

// adjustRate updates the throttle with the results of a Publish.
//
// Each event lowers the rate only once. If it is refused again while others pass, the limit may concern only that event, which then backs
// off by itself. A receiver that takes nothing is down rather than slow: the line backs off, and keeps its rate for later.
func (l *line) adjustRate(ctx context.Context, began time.Time, sent []*queuedDelivery, failures []error) {
	l.mu.Lock()
	accepted := len(sent)
	var refused *queuedDelivery
	var refusal *RefusedError
	for i, failure := range failures {
		if failure != nil {
			accepted--
		}
		if r, ok := errors.AsType[*RefusedError](failure); ok && r.eventsPerRequest > 0 && (!sent[i].loweredRate || !l.passed(sent[i])) {
			sent[i].postponements = 0 // the event is not to blame, so its own backoff does not grow
			refused, refusal = cmp.Or(refused, sent[i]), r
		}
	}
	lowered := l.throttle.record(began, accepted, refusal)
	if lowered {
		refused.loweredRate = true
	}
	l.mu.Unlock()
	if lowered && l.outlet.limited.again(refusal) {
		l.outbox.log.WarnContext(ctx, "an outlet slows down, because its receiver limits the rate", "subscriber", l.name, "err", refusal)
	}
}

// noteReplicas holds the line while only some of the replicas have the outlet. The others announce events without a delivery for it, and
// later events of the same keys must not overtake those.
func (l *line) noteReplicas(having, all int) {
	out, now := l.outlet, time.Now()
	l.mu.Lock()
	if having == all {
		out.lacking.over(now)
		l.mu.Unlock()
		if lasted, tell := out.unequal.over(); tell {
			l.outbox.log.Info("all replicas have an outlet now", "subscriber", l.name, "after", lasted)
		}
		return
	}
	why := fmt.Sprintf("only %d of the %d replicas of module %s have this outlet: configure it on all of them", having, all, l.outbox.module)
	out.lacking, out.behind = rest{since: cmp.Or(out.lacking.since, now), why: why}, true
	l.mu.Unlock()
	if out.unequal.again(nil) {
		l.outbox.log.Warn("a replica lacks an outlet, so the outlet's events wait", "subscriber", l.name, "hint", why)
	}
}

// isSendingOutlet reports whether the line is an outlet that all replicas have.
func (l *line) isSendingOutlet() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.outlet != nil && !l.outlet.lacking.on()
}

// release lets the line of an outlet in a shared log go on, once it has the events of replicas that lacked the outlet. A node that begins to
// deliver always looks for those: it may not have seen such a replica.
func (l *line) release(ctx context.Context) {
	out := l.outlet
	if out == nil {
		return
	}
	l.mu.Lock()
	held := out.lacking.on() || len(l.shared.shards) == 0
	due := out.behind && !held
	out.behind = held
	l.mu.Unlock()
	if due {
		l.catchUp(ctx)
		l.readAnew() // also if another node has caught up
	}
}

// withGrace returns the context of a Publish to an outlet, which ends outletGrace after the relay's. A broker that hangs holds up no stop.
func withGrace(relay context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(relay))
	stop := context.AfterFunc(relay, func() { time.AfterFunc(outletGrace, cancel) })
	return ctx, func() { stop(); cancel() }
}
