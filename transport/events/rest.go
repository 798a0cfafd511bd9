package events

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"
)

// rest is how long what fails is left alone, pause after pause: hand-overs to a subscriber's side that can take nothing, or
// reads of a log.
type rest struct {
	// since is when it began, zero while all is well; until is when there is another try, why what went wrong last.
	since, until time.Time
	why          string
	// asked is until when the subscriber's side has asked to be left alone. Only an operator ends that sooner.
	asked time.Time
	// times counts the pauses in a row, length is the last of them, ended when it went on after it.
	times  int
	length time.Duration
	ended  time.Time
}

func (r *rest) on() bool { return !r.since.IsZero() }

// more lets some time pass before the next try, longer each time. What went well for less time than it had paused goes on
// where it was: a disk with room for a few events is full again after them.
func (r *rest) more(now time.Time, why string) {
	if r.why = why; now.Before(r.until) {
		return // one of several that were under way
	}
	if !r.on() {
		if r.since = now; now.Sub(r.ended) >= r.length {
			r.times = 0
		}
	}
	r.length = jitter(min(pause<<min(r.times, 10), longPause))
	r.until = now.Add(r.length)
	r.times++
}

func (r *rest) over(now time.Time) {
	if r.on() && !now.Before(r.asked) {
		r.since, r.until, r.why, r.ended = time.Time{}, time.Time{}, "", now
	}
}

// hurry lets the next try be now.
func (r *rest) hurry() { r.until, r.asked = time.Time{}, time.Time{} }

// next returns when there is another try.
func (r *rest) next() time.Time {
	if r.asked.After(r.until) {
		return r.asked
	}
	return r.until
}

// left returns how long it is until the next try, 0 when that may be now.
func (r *rest) left(now time.Time) time.Duration { return max(r.next().Sub(now), 0) }

// long reports whether the rest is worth an operator's attention. A pause or two is nothing.
func (r *rest) long() bool { return r.times > 3 }

// jitter spreads a pause by ±20 %, so that what failed together does not come back together.
func jitter(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.8 + 0.4*rand.Float64()))
}

// A line rests while its subscriber's side can take nothing: its disk is full, its module is away. Every event would be
// refused by itself, at the price of an undone transaction each. So nothing is handed over but a probe from time to time,
// and when anything of it is taken the line goes on at full width.

// probe takes what is to find out whether the subscriber's side can take something, nothing while that is under way; n and
// m are as for take. The caller holds mu.
//
// At first a single event asks. It may be one that would be refused on the best of days, and so may the next. When the
// rest gets long, a whole batch asks, and eight of those that were refused before, each time others than the last: so an
// event that is new is asked about at the next probe, whatever waits before it, and the price of a probe is some tens of
// undone transactions every ten seconds.
func (l *line) probe(now time.Time, n, m int) (fresh, tried []*queuedDelivery) {
	if l.probes > 0 {
		return l.lanes.takeDue(now, 0, 0) // none, but what has become due no longer wakes the line
	}
	if l.rest.long() {
		fresh, tried = l.lanes.takeDue(now, n, m)
	} else if fresh, _ = l.lanes.takeDue(now, min(n, 1), 0); len(fresh) == 0 {
		_, tried = l.lanes.takeDue(now, 0, min(m, 1))
	}
	if len(fresh) > 0 {
		fresh[0].isProbe = true
		l.probes++
	}
	for _, d := range tried { // each goes alone
		d.isProbe = true
		l.probes++
	}
	return fresh, tried
}

// unreachable puts back what could not be handed over.
func (l *line) unreachable(ctx context.Context, batch []*queuedDelivery, why error) {
	l.metrics.unreachable(len(batch))
	l.putBack(ctx, batch, why)
}

// putBack puts back what nobody has refused, in its order and with no attempt counted. The line rests a while.
func (l *line) putBack(ctx context.Context, batch []*queuedDelivery, why error) {
	l.mu.Lock()
	now := time.Now()
	l.rest.more(now, firstLine(why.Error(), maxPauseReasonLength))
	for _, d := range batch {
		d.postponedAt = now
		l.lanes.requeue(d, l.rest.until)
	}
	long := l.rest.long()
	l.mu.Unlock()
	if long && l.away.again(why) {
		l.outbox.log.WarnContext(ctx, "a subscriber accepts no events, so they wait", "subscriber", l.name, "err", why)
	}
}

// obey has the line rest for the longest pause that one of the failures asks for with RetryAfter.
func (l *line) obey(ctx context.Context, failures ...error) {
	var longest time.Duration
	var why error
	for _, failure := range failures {
		if r, ok := errors.AsType[*RefusedError](failure); ok && r.pause > longest {
			longest, why = min(r.pause, maxAskedPause), failure
		}
	}
	if why == nil {
		return
	}
	l.mu.Lock()
	now := time.Now()
	l.rest.more(now, firstLine(why.Error(), maxPauseReasonLength))
	if until := now.Add(longest); until.After(l.rest.asked) {
		l.rest.asked = until
	}
	l.mu.Unlock()
	if longest > longPause && l.away.again(why) {
		l.outbox.log.WarnContext(ctx, "a subscriber has asked for a pause, so its events wait", "subscriber", l.name, "pause", longest, "err", why,
			"hint", "to end the pause: holon events retry --subscriber "+l.name)
	}
}

// reached notes that the subscriber's side has taken something.
func (l *line) reached(ctx context.Context) {
	l.mu.Lock()
	now := time.Now()
	l.took = now
	if l.outlet != nil { // a receiver that takes events between its refusals is up, and a growing backoff would starve it
		l.rest.times = 0
	}
	l.rest.over(now)
	paused := l.rest.on()
	l.mu.Unlock()
	if paused {
		return
	}
	if lasted, tell := l.away.over(); tell {
		l.outbox.log.InfoContext(ctx, "a subscriber accepts events again", "subscriber", l.name, "after", lasted)
	}
}

// landed notes that a hand-over is over, whatever became of it.
func (l *line) landed(batch []*queuedDelivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if batch[0].isProbe {
		batch[0].isProbe = false
		l.probes--
	}
}

// endIdle ends the rest of a line that has nothing left to find out with whether it is over, as when an operator has
// dropped what waited. Nobody is told: nothing was taken. The caller holds mu.
func (l *line) endIdle(now time.Time) {
	if l.rest.on() && l.lanes.size == 0 && !l.behind && !now.Before(l.rest.asked) {
		l.rest.over(now)
		l.away.over()
	}
}

// sideInDoubt is for how long nothing may have been taken before events that are known to be stuck by themselves are
// taken for a sign that nothing can be. A single key is not: asking about it costs no more than a rest.
const sideInDoubt = time.Minute

// tookNone reports whether every answer to a Publish is "not now".
func tookNone(failures []error) bool {
	return failures != nil && !slices.ContainsFunc(failures, func(failure error) bool {
		return failure == nil || verdictOf(failure) != verdictPostponed
	})
}

// nothingNow reports whether the subscriber's side can take nothing, as far as can be told from events of which it took
// none.
//
// It may be the side, and then the line rests, or these events alone, and then each is put off by itself while the others
// go on. What tells them apart is whether others were taken meanwhile. Of a single event one time is enough. Of several
// it may be a disk that had room for a few: they have the line rest once more, and are known for what they are the next
// time. So those that are stuck cost the others a pause or two, and a full disk is not asked about each event again and
// again.
func (l *line) nothingNow(sent []*queuedDelivery) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	several := len(sent) > 1
	rests := l.rest.on() || len(l.lanes.byKey) > 1 && time.Since(l.took) >= sideInDoubt
	for _, d := range sent {
		if d.postponements == 0 && (several || !l.passed(d)) {
			rests = true
		}
	}
	if rests && !sent[0].isProbe { // a probe that is refused tells no more of its events than the rest did
		for _, d := range sent {
			if l.passed(d) {
				d.postponements++
			}
		}
	}
	return rests
}

// passed reports whether others were taken since an item was put off last. The caller holds mu.
func (l *line) passed(d *queuedDelivery) bool {
	return !d.postponedAt.IsZero() && l.took.After(d.postponedAt)
}
