package events

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/contract"
)

// line brings one module's events to one subscriber.
type line struct {
	outbox  *Outbox
	name    string
	forgets bool
	topics  []string
	metrics lineMetrics
	wake    chan struct{}
	// slots bound the Publishes under way, trials those of events that were refused before: they go alone, so that what
	// is known to fail keeps nobody waiting.
	slots, trials chan struct{}
	// spread is there if the subscriber's events are jobs. They take long, so each is handed over by itself.
	spread *spread
	// outlet is there if the subscriber is one.
	outlet *outlet
	// batch is how many first-comers are handed over in one Publish at most.
	batch int
	// hurries counts the calls of hurry.
	hurries atomic.Uint32

	mu sync.Mutex
	// room is how many more first-comers may be in flight.
	room  int
	lanes *keyQueues
	// cursor is the highest id taken into the lanes, latest the highest that the line was told of. While it is behind,
	// the line reads what lies between from the log.
	cursor, latest int64
	behind         bool
	// known are the ids that the lanes held when the cursor was set back, nil when it was not: they are not read again.
	known map[int64]bool
	// changes counts what an operator did to deliveries: what was read before is not as they are now.
	changes int
	// rest is the line's pause, took when the subscriber's side last took something, probes how many Publishes are under
	// way to find out whether the rest is over.
	rest   rest
	took   time.Time
	probes int
	// throttle paces only outlets.
	throttle throttle
	// looked is when the log was asked last whether the subscriber lacks anything. The line's own goroutine does.
	looked time.Time
	// compared is the run of the subscriber's side that the log was compared with last, and comparedIn the log's epoch then. The line's own
	// goroutine does.
	compared, comparedIn string
	// reads is the pause between reads of the log. What is in the lanes goes on meanwhile.
	reads rest

	// shared is for a log that other nodes deliver from too. It takes the place of cursor, latest, behind and known.
	shared reading

	// What goes wrong again and again: reads of the log, reads of events, the Publisher, the subscriber's side.
	unread, unloaded, faulty, away, uncompared trouble
}

func newLine(o *Outbox, s contract.Subscriber) *line {
	publishes, room, batch := slots, slots*batchSize, batchSize
	trials := publishes
	var jobs *spread
	switch n := concurrencyOf(s); {
	case n > 0:
		publishes, trials, room, batch = maxConcurrency, n, maxConcurrency, 1
		jobs = newSpread(o.publisher, s.Name, n)
	case o.share != nil:
		room, batch = sharedRoom, sharedBatch
	}
	l := &line{
		outbox: o, name: s.Name, forgets: s.Forgets, metrics: o.metrics.line(o.module, s.Name),
		wake: make(chan struct{}, 1), slots: make(chan struct{}, publishes), trials: make(chan struct{}, trials), spread: jobs, room: room,
		batch: batch, lanes: newKeyQueues(maxQueued), behind: o.share == nil,
	}
	l.shared.known, l.shared.deep = make(map[deliveryKey]vintage), make(map[string]bool)
	return l
}

// offer takes a delivery that was just committed. It is called in the order of ids and does not wait.
func (l *line) offer(d Delivery) {
	l.mu.Lock()
	l.latest = max(l.latest, d.ID)
	switch {
	case l.behind || d.ID <= l.cursor:
	case l.lanes.full():
		l.behind = true
	default:
		l.lanes.add(d)
		l.cursor = d.ID
	}
	l.mu.Unlock()
	l.nudge()
}

// nudge has the line look for work.
func (l *line) nudge() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// run hands over what is due until ctx ends, and returns when all answers are in.
func (l *line) run(ctx context.Context) {
	if !l.catchUp(ctx) {
		return
	}
	var hands sync.WaitGroup
	defer hands.Wait()
	poll := time.NewTicker(pollEvery)
	defer poll.Stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	l.compare(ctx, &hands)
	for ctx.Err() == nil {
		var fillAt time.Time
		if l.outbox.share != nil {
			l.release(ctx)
			fillAt = l.fillShared(ctx)
		} else {
			l.fill(ctx)
		}
		fresh, tried, wait := l.next(time.Now())
		for _, d := range tried {
			l.trials <- struct{}{} // next took no more than there is room for
			hands.Go(func() {
				defer func() { <-l.trials; l.nudge() }()
				l.hand(ctx, []*queuedDelivery{d})
			})
		}
		if len(fresh) > 0 {
			l.slots <- struct{}{}
			hands.Go(func() { l.handFresh(ctx, fresh) })
			continue
		}
		if !fillAt.IsZero() {
			wait = min(wait, time.Until(fillAt))
		}
		timer.Reset(wait)
		select {
		case <-l.wake:
		case <-timer.C:
		case <-poll.C:
			l.doubt()
			l.keepCaughtUp(ctx)
			l.compare(ctx, &hands)
		case <-ctx.Done():
		}
	}
}

// handFresh hands first-comers over, and gives back the slot and the room that they have taken. A slow batch gives its slot back early, or
// eight slow events would stop all others.
func (l *line) handFresh(ctx context.Context, batch []*queuedDelivery) {
	free := func() { <-l.slots; l.nudge() }
	slow := time.AfterFunc(slowAfter, free)
	l.hand(ctx, batch)
	l.mu.Lock()
	l.room += len(batch)
	l.mu.Unlock()
	if slow.Stop() {
		free()
	} else {
		l.nudge()
	}
}

// doubt has the line look into the log for what it was not told of.
func (l *line) doubt() {
	if l.outbox.share != nil {
		return // it polls
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lanes.size <= l.lanes.limit/2 { // or what is told from now on would wait until there is room to read
		l.behind = true
	}
}

// next returns what may be handed over now, first-comers in a batch and those that were refused before, or how long
// there is nothing to do.
func (l *line) next(now time.Time) (fresh, tried []*queuedDelivery, wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endIdle(now)
	wait = pollEvery
	if pause := l.reads.left(now); l.behind && pause > 0 {
		wait = min(wait, pause)
	}
	if l.outlet != nil && l.outlet.behind || l.outbox.gate.isClosed() {
		return nil, nil, wait
	}
	if pause := max(l.rest.left(now), l.throttle.nextAt.Sub(now), l.outbox.marks.wait()); pause > 0 {
		return nil, nil, min(wait, pause)
	}
	n, m := min(l.batch, l.room, l.throttle.allowance()), min(cap(l.trials)-len(l.trials), l.throttle.allowance())
	if len(l.slots) == cap(l.slots) {
		n = 0
	}
	if l.spread != nil && !l.spread.hasRoom(now) {
		n = 0
	}
	if l.rest.on() {
		fresh, tried = l.probe(now, min(n, batchSize), m)
	} else {
		fresh, tried = l.lanes.takeDue(now, n, m)
	}
	l.room -= len(fresh)
	l.throttle.spend(now, len(fresh)+len(tried))
	if l.spread != nil {
		for _, d := range slices.Concat(fresh, tried) {
			d.instance = l.spread.place(now)
		}
	}
	if due, ok := l.lanes.nextDue(); ok {
		wait = min(wait, max(due.Sub(now), 0))
	}
	return fresh, tried, wait
}

// fillBatch is how many deliveries are read at once.
const fillBatch = 1024

// fill reads deliveries from the log as long as the line is behind and has room.
func (l *line) fill(ctx context.Context) {
	for {
		l.mu.Lock()
		if !l.behind || l.lanes.size > l.lanes.limit/2 || ctx.Err() != nil || l.reads.left(time.Now()) > 0 {
			l.mu.Unlock()
			return
		}
		after, told, changes := l.cursor, l.latest, l.changes
		l.mu.Unlock()
		// Whatever the line was told of before was committed before this reads.
		open, skipped, err := l.read(ctx, after)
		if err != nil {
			return
		}
		l.mu.Lock()
		if l.changes != changes {
			l.mu.Unlock()
			continue
		}
		all := len(open) < fillBatch
		for _, d := range open {
			if d.Subscriber == l.name && !l.known[d.ID] {
				if l.lanes.full() {
					all = false
					break
				}
				d.Due = l.outbox.dueFromNow(d.Due)
				l.lanes.add(d)
			}
			l.cursor = d.ID
		}
		l.cursor = max(l.cursor, skipped)
		if all {
			l.cursor = max(l.cursor, told)
			if l.behind = l.latest != told; !l.behind {
				l.known = nil
			}
		}
		l.mu.Unlock()
	}
}

// read reads open deliveries above an id, those of other lines among them. When that fails there is a pause. A full page without one of
// this line is the beginning of another's backlog: skipped is then the id at which that ends.
func (l *line) read(ctx context.Context, after int64) (open []Delivery, skipped int64, err error) {
	open, err = l.outbox.store.Open(ctx, after, fillBatch)
	own := func(d Delivery) bool { return d.Subscriber == l.name }
	if log := l.outbox.store.skipper; err == nil && log != nil && len(open) == fillBatch && !slices.ContainsFunc(open, own) {
		skipped, err = log.Skip(ctx, l.name, open[len(open)-1].ID)
	}
	l.noteRead(ctx, err)
	return open, skipped, err
}

// noteRead notes whether a read of the log went well.
func (l *line) noteRead(ctx context.Context, err error) {
	l.mu.Lock()
	if err != nil {
		l.reads.more(time.Now(), firstLine("deliveries not read: "+err.Error(), maxPauseReasonLength))
	} else {
		l.reads.over(time.Now())
	}
	l.mu.Unlock()
	if err != nil {
		if ctx.Err() == nil && l.unread.again(err) {
			l.outbox.log.Error("could not read deliveries", "subscriber", l.name, "err", err)
		}
		return
	}
	if lasted, tell := l.unread.over(); tell {
		l.outbox.log.Info("deliveries can be read again", "subscriber", l.name, "after", lasted)
	}
}

// dueFromNow turns a time that was written down into one that the clock can be set without moving. When it was written
// the clock may have been ahead: no pause is longer than the longest.
func (o *Outbox) dueFromNow(due time.Time) time.Time {
	if due.IsZero() {
		return due
	}
	now := time.Now()
	return now.Add(min(due.Sub(now), o.longest()))
}

// longest is the longest pause before another attempt, jitter and all.
func (o *Outbox) longest() time.Duration {
	longest := longPause
	for _, pause := range o.settings.Retry {
		longest = max(longest, pause)
	}
	return longest * 6 / 5
}
