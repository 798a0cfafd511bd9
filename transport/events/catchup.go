package events

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// While a cluster is upgraded, a subscriber may listen on one node before the node that announces knows it: that one makes no
// deliveries for it. Its log makes them when it is upgraded: of what was announced since the subscriber began to listen, which it
// asks the subscriber's side. Until then the line hands nothing over, so that every key keeps its order.

// Listener is an Inbox that remembers since when a subscriber listens.
type Listener interface {
	// Listen returns since when it listens to a topic, and begins with now.
	Listen(ctx context.Context, subscriber, topic string) (since time.Time, err error)
}

// Latecomer is a Log that knows which events were announced without a delivery for a subscriber.
type Latecomer interface {
	// Lacks reports whether there are any of the topics.
	Lacks(ctx context.Context, subscriber string, topics []string) (bool, error)
	// CatchUp makes deliveries of those since the time for each topic, in the order of events with those that are open, and returns how
	// many. Nothing of the subscriber is in flight meanwhile, unless the log is shared.
	CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (int, error)
}

// Asked is a Publisher that can tell since when a subscriber listens to each of its topics.
type Asked interface {
	Since(ctx context.Context, subscriber string) (map[string]time.Time, error)
}

// catchUp returns when the line's subscriber lacks nothing any more, or false when ctx ends before.
func (l *line) catchUp(ctx context.Context) bool {
	log := l.outbox.store.latecomer
	if log == nil {
		return true
	}
	for {
		err := l.tryCatchUp(ctx, log)
		l.mu.Lock()
		if err == nil {
			l.rest.over(time.Now())
			l.mu.Unlock()
			return true
		}
		l.rest.more(time.Now(), firstLine(err.Error(), maxPauseReasonLength))
		l.mu.Unlock()
		if !l.pause(ctx) {
			return false
		}
	}
}

// pause returns when the line's rest is over, or false when ctx ends before.
func (l *line) pause(ctx context.Context) bool {
	for {
		l.mu.Lock()
		left := l.rest.left(time.Now())
		l.mu.Unlock()
		if left == 0 {
			return ctx.Err() == nil
		}
		timer := time.NewTimer(left)
		select {
		case <-timer.C:
		case <-l.wake: // something was announced, or somebody has ended the rest
			timer.Stop()
		case <-ctx.Done():
			timer.Stop()
			return false
		}
	}
}

// noteEvery is how often the log may move on its note of what the subscriber lacks nothing of: the next start reads what comes after.
const noteEvery = time.Minute

// keepCaughtUp moves that note on. In a shared log, nodes that do not know the subscriber may have announced events since this one started,
// and may have left without a successor that would catch up at its start.
func (l *line) keepCaughtUp(ctx context.Context) {
	log := l.outbox.store.latecomer
	if log == nil || time.Since(l.looked) < noteEvery {
		return
	}
	l.looked = time.Now()
	short, cancel := context.WithTimeout(ctx, pollEvery) // the line waits, and a handler may hold the store
	defer cancel()
	lacks, err := log.Lacks(short, l.name, l.topics)
	if lacks && l.outbox.share != nil && (l.leads() || l.isSendingOutlet()) { // the replica that leads may lack a topic of the outlet
		err = l.makeLacking(ctx, log)
	}
	if err != nil && ctx.Err() == nil {
		l.outbox.log.DebugContext(ctx, "not noted up to where a subscriber has everything", "subscriber", l.name, "err", err)
	}
}

func (l *line) tryCatchUp(ctx context.Context, log Latecomer) error {
	lacks, err := log.Lacks(ctx, l.name, l.topics)
	if err != nil || !lacks {
		return err
	}
	return l.makeLacking(ctx, log)
}

// makeLacking makes the deliveries that the subscriber lacks.
func (l *line) makeLacking(ctx context.Context, log Latecomer) error {
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	since, err := l.outbox.publisher.Since(asking, l.name)
	if errors.Is(err, errCannotAsk) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("not known since when %s listens: %w", l.name, err)
	}
	from := make(map[string]time.Time, len(l.topics))
	for _, topic := range l.topics {
		if at, listens := since[topic]; listens { // else its release does not know the topic yet
			from[topic] = at
		}
	}
	n, err := log.CatchUp(ctx, l.name, from)
	if n > 0 {
		l.outbox.estimate(l, n)
		if l.outbox.share != nil {
			l.readAnew() // what is in memory may have a new id
		}
		l.outbox.log.InfoContext(ctx, "a new subscriber gets earlier events", "subscriber", l.name,
			"events", n)
	}
	return err
}

// Listens notes since when a subscriber of this process listens to each of its topics.
func (l *Local) Listens(subscriber string, since map[string]time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since[subscriber] = since
}

// Since returns since when a subscriber listens that has a subscription here, ErrNobody for others. One that has not said gets no
// earlier events.
func (l *Local) Since(_ context.Context, subscriber string) (map[string]time.Time, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.subscriptions[subscriber] == nil {
		return nil, fmt.Errorf("ask %s: %w", subscriber, ErrNobody)
	}
	return l.since[subscriber], nil
}

// Since asks the subscriber's side, by a batch without messages. What crosses is for how long it has listened: clocks differ.
func (d *Direct) Since(ctx context.Context, subscriber string) (map[string]time.Time, error) {
	since, err := d.local.Since(ctx, subscriber)
	if d.transport == nil || !errors.Is(err, ErrNobody) {
		return since, err
	}
	raw, err := encodeBatch(nil)
	if err != nil {
		return nil, err
	}
	resp, err := roundTrip(ctx, subscriber, raw, d.transport.Carry)
	if errors.Is(err, ErrFirstRelease) {
		// It has the subscriber and cannot tell since when. As its release had it, no other has left it out.
		if raw, err = encodeLegacyBatch(nil); err == nil {
			_, err = roundTrip(ctx, subscriber, raw, d.transport.CarryFirst)
		}
	}
	since = make(map[string]time.Time, len(resp.ListeningFor))
	for topic, us := range resp.ListeningFor {
		since[topic] = time.Now().Add(-time.Duration(us) * time.Microsecond)
	}
	return since, err
}

// topicsOf returns the names of the module's topics that a subscriber gets, sorted.
func (o *Outbox) topicsOf(subscriber string) (names []string) {
	for name, t := range o.topics {
		if slices.Contains(t.subscribers, subscriber) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
