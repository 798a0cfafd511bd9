package events

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
)

// hand hands deliveries over until each is settled. Those whose jobs are at work stay in flight, and are handed over again and again.
func (l *line) hand(ctx context.Context, batch []*queuedDelivery) {
	instance, hurries := batch[0].instance, l.hurries.Load()
	atWork, waits := l.handOnce(ctx, instance, batch, mayWait)
	l.landed(batch)
	if l.hurries.Load() != hurries { // the subscriber has come while the batch was on its way to where it was before
		l.endPauses()
	}
	for {
		if waits && l.spread != nil {
			instance, atWork = l.tryElsewhere(ctx, instance, atWork)
		}
		if len(atWork) == 0 {
			break
		}
		l.nudge() // the answer may have ended a rest, or freed other keys
		select {
		case <-ctx.Done():
		case <-time.After(jobPollInterval):
		}
		l.mu.Lock()
		atWork = slices.DeleteFunc(atWork, func(d *queuedDelivery) bool {
			over := ctx.Err() != nil || d.removed || d.outdated
			if over {
				l.lanes.requeue(d, time.Time{})
			}
			return over
		})
		l.mu.Unlock()
		if len(atWork) == 0 {
			break
		}
		atWork, waits = l.handOnce(ctx, instance, atWork, mayWait)
	}
	if l.spread != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.spread.release(instance)
	}
}

// tryElsewhere offers a job that waits for its turn to another instance, and returns the one that has it then. The job moves only if it begins
// there at once: other nodes may have filled that instance too, and a job that went from queue to queue would never get to the front.
func (l *line) tryElsewhere(ctx context.Context, from string, job []*queuedDelivery) (instance string, atWork []*queuedDelivery) {
	l.mu.Lock()
	to, room := l.spread.placeBeside(time.Now(), from)
	l.mu.Unlock()
	if !room {
		return from, job
	}
	atWork, waits := l.handOnce(ctx, to, job, atOnce)
	if waits {
		from, to = to, from
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.spread.release(from)
	return to, atWork
}

// urgency says whether a job may wait for a place at the instance that it is handed to.
type urgency bool

const mayWait, atOnce urgency = false, true

// handOnce hands deliveries over in one Publish and settles each by its answer. It returns those whose jobs are at work, and whether
// one of them only waits for its turn.
func (l *line) handOnce(relay context.Context, instance string, batch []*queuedDelivery, when urgency) (atWork []*queuedDelivery, waits bool) {
	ctx := relay
	switch {
	case l.spread != nil:
		ctx = withInstance(ctx, instance)
	case l.outlet != nil:
		var end context.CancelFunc
		ctx, end = withGrace(ctx)
		defer end()
	default:
		// An answer is waited for also when the relay stops: whatever is known then need not be asked again.
		ctx = context.WithoutCancel(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, l.outbox.settings.Timeout+answerGrace)
	defer cancel()
	events, err := l.load(ctx, batch)
	if err != nil {
		if l.unloaded.again(err) {
			l.outbox.log.ErrorContext(ctx, "could not read events", "subscriber", l.name, "err", err)
		}
		l.unreachable(ctx, batch, fmt.Errorf("events not read: %w", err))
		return nil, false
	}
	if lasted, tell := l.unloaded.over(); tell {
		l.outbox.log.InfoContext(ctx, "events can be read again", "subscriber", l.name, "after", lasted)
	}
	messages := make([]*message.Message, 0, len(batch))
	sent, sentEvents := batch[:0:0], events[:0]
	for i, d := range batch {
		switch e := events[i]; {
		case e == nil:
			l.settle(d, nil, &RefusedError{verdict: verdictPermanent, reason: "the event is no longer in the log"})
		case slices.Contains(l.outbox.settings.Park, e.ID):
			l.settle(d, nil, &RefusedError{verdict: verdictPermanent, reason: "the setting delivery.park names the event"})
		default:
			messages, sent, sentEvents = append(messages, l.message(ctx, e, d.Replay)), append(sent, d), append(sentEvents, e)
		}
	}
	if len(sent) == 0 {
		return nil, false
	}
	if when == atOnce {
		messages[0].Metadata[attrNoWait] = "true"
	}
	began := time.Now()
	failures, err := l.publish(ctx, messages)
	if err == nil && l.outlet != nil {
		l.adjustRate(ctx, began, sent, failures)
	}
	l.obey(ctx, append(slices.Clip(failures), err)...)
	took, others := err == nil && !turnedAway(failures), false
	if l.spread != nil {
		l.mu.Lock()
		others = l.spread.note(time.Now(), instance, took)
		l.mu.Unlock()
	}
	switch {
	case l.spread != nil && relay.Err() != nil && (err != nil || failures != nil):
		return sent, false // the relay has stopped waiting, and the job goes on
	case when == atOnce && !took:
		return sent, true // where it was
	case err != nil && others: // that instance rests, and the line goes on
		l.metrics.unreachable(1)
		l.later(sent[0], func() time.Time { return time.Time{} })
		return nil, false
	case err != nil:
		l.outbox.log.DebugContext(ctx, "could not reach a subscriber", "subscriber", l.name, "err", err)
		l.unreachable(ctx, sent, err)
		return nil, false
	case !tookNone(failures):
		l.reached(ctx)
	case l.nothingNow(sent):
		l.metrics.postponed(len(sent))
		if l.outlet != nil && len(sent) == 1 { // it may be the only event, and refused by itself
			l.noteDelay(sent[0], failures[0])
		}
		l.putBack(ctx, sent, failures[0])
		return nil, false
	}
	for i, d := range sent {
		var failure error
		if failures != nil {
			failure = failures[i]
		}
		if failure != nil && (verdictOf(failure) == verdictJobRunning || verdictOf(failure) == verdictJobQueued) {
			atWork, waits = append(atWork, d), verdictOf(failure) == verdictJobQueued
			continue
		}
		l.settle(d, sentEvents[i], failure)
	}
	return atWork, waits
}

// turnedAway reports whether the answer to a job says that another instance might do better.
func turnedAway(failures []error) bool {
	return tookNone(failures) || failures != nil && verdictOf(failures[0]) == verdictNeedsUpgrade
}

// message is an event in the form in which it is handed over.
func (l *line) message(ctx context.Context, e *Event, replay string) *message.Message {
	m := toMessage(e, replay)
	if l.outbox.release != "" {
		m.Metadata[attrRelease] = l.outbox.release
	}
	m.SetContext(ctx)
	return m
}

// errFaulty is in the chain of what is known of a Publish by a Publisher that breaks its promise.
var errFaulty = errors.New("the publisher is faulty")

// publish hands messages over and returns what became of each, nil when all went well, or an error when nobody has
// them. The Publisher may be anybody's: one that panics or answers for too few has reached nobody, as far as is known.
func (l *line) publish(ctx context.Context, messages []*message.Message) (failures []error, err error) {
	if l.outbox.draining.Load() {
		return nil, errDraining
	}
	if !l.outbox.gate.enter() {
		return nil, errHeld
	}
	defer l.outbox.gate.leave()
	defer func() {
		if r := recover(); r != nil {
			failures, err = nil, fmt.Errorf("%w: panic: %v\n%s", errFaulty, r, debug.Stack())
		}
		if errors.Is(err, errFaulty) {
			if l.faulty.again(err) {
				l.outbox.log.ErrorContext(ctx, "publisher broke its promise", "subscriber", l.name, "err", err)
			}
		} else if lasted, tell := l.faulty.over(); tell {
			l.outbox.log.InfoContext(ctx, "publisher keeps its promise again", "subscriber", l.name, "after", lasted)
		}
	}()
	err = l.outbox.publisher.Publish(l.name, messages...)
	partial, known := errors.AsType[*PartialError](err)
	switch {
	case !known:
		return nil, err
	case len(partial.Errs) != len(messages):
		return nil, fmt.Errorf("%w: %d answers to %d messages", errFaulty, len(partial.Errs), len(messages))
	default:
		return partial.Errs, nil
	}
}

// load returns the events of a batch, reading those that are not at hand.
func (l *line) load(ctx context.Context, batch []*queuedDelivery) ([]*Event, error) {
	events := make([]*Event, len(batch))
	var missing []*Delivery
	var places []int
	for i, d := range batch {
		if events[i] = d.Event; d.Event == nil {
			d := Delivery{ID: d.ID, EventID: d.EventID}
			missing, places = append(missing, &d), append(places, i)
		}
	}
	if len(missing) == 0 {
		return events, nil
	}
	err := l.outbox.store.Load(ctx, missing)
	for i, d := range missing {
		events[places[i]] = d.Event
	}
	return events, err
}

// settle decides what becomes of a delivery.
func (l *line) settle(d *queuedDelivery, e *Event, failure error) {
	now := time.Now()
	o := l.outbox
	if failure == nil {
		l.metrics.delivered(now.Sub(e.Time), d.Replay != "")
		if d.Replay != "" && l.outlet != nil {
			l.noteReplayed(d)
		}
		l.mark(d, Outcome{State: Delivered})
		l.done(d)
		return
	}
	v, reason := verdictOf(failure), firstLine(failure.Error(), maxReasonLength) // the subscriber's node may be of a release that cleans less
	l.mu.Lock()
	attempts := d.Attempts + 1 // of which an operator may set the first part to zero
	l.mu.Unlock()
	switch {
	case v == verdictPostponed:
		l.metrics.postponed(1)
		l.noteDelay(d, failure)
		l.later(d, func() time.Time {
			d.postponements++
			d.postponedAt = now
			return now.Add(jitter(min(pause<<min(d.postponements, 10), longPause)))
		})
	case v == verdictNeedsUpgrade:
		l.metrics.postponed(1)
		l.later(d, func() time.Time {
			d.postponements++
			return now.Add(jitter(min(pause<<min(d.postponements, 10), upgradePause)))
		})
	case v == verdictPermanent || attempts > len(o.settings.Retry):
		l.metrics.parked()
		o.log.Error("event parked", "subscriber", l.name, "event", d.EventID, "key", d.Key, "attempts", attempts,
			"err", failure, "hint", "holon events retry --id "+d.EventID)
		l.mark(d, Outcome{State: Parked, Attempts: attempts, Reason: reason})
		l.done(d)
	default:
		l.metrics.retried()
		due := now.Add(jitter(o.settings.Retry[attempts-1]))
		l.mark(d, Outcome{State: Retrying, Attempts: attempts, Reason: reason, Due: due})
		l.later(d, func() time.Time {
			d.Attempts = attempts
			return due
		})
	}
}

// noteDelay has the reason written down for which a delivery in flight is postponed, unless that is the first time or nothing new. It stays
// waiting, with no attempt counted. A reason may differ each time, by a port or a request's id, so it is replaced only now and then.
func (l *line) noteDelay(d *queuedDelivery, failure error) {
	reason := firstLine(failure.Error(), maxReasonLength)
	l.mu.Lock()
	attempts, news := d.Attempts, !d.postponedAt.IsZero() && d.savedReason != reason && time.Since(d.reasonSavedAt) >= tellEvery
	if news {
		d.savedReason, d.reasonSavedAt = reason, time.Now()
	}
	l.mu.Unlock()
	if news {
		l.mark(d, Outcome{State: Retrying, Attempts: attempts, Reason: reason})
	}
}

// mark has what became of a delivery written down.
func (l *line) mark(d *queuedDelivery, out Outcome) {
	out.ID, out.Epoch, out.line, out.event = d.ID, d.epoch, l, d.EventID
	l.outbox.marks.add(out)
}

// verdictOf finds what a failed hand-over means. An answer that was lost on its way is no refusal.
func verdictOf(failure error) verdict {
	if r, ok := errors.AsType[*RefusedError](failure); ok {
		return r.verdict
	}
	if errors.Is(failure, errNoResponse) {
		return verdictRejected
	}
	return verdictPostponed
}

func (l *line) done(d *queuedDelivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lanes.done(d)
}

// later puts an item back; due is asked under the lock that guards the item.
func (l *line) later(d *queuedDelivery, due func() time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lanes.requeue(d, due())
}
