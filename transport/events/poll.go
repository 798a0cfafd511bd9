package events

import (
	"context"
	"slices"
	"time"
)

// Deliveries of a shared log are not committed in the order of their ids, so a line cannot go on after the last one that it has read. It
// has a floor instead: every open delivery up to there was read. A poll returns what lies above the floor and is not in memory yet, and
// the floor follows the log's horizon. A key's events keep their order, because a snapshot that has one of them has those before it.

const (
	// Polls are at least pollLeast apart, and pollBusy after one that found busyPoll deliveries: the next one then finds a larger batch.
	// Each that finds nothing doubles the pause. From pollMost on the line polls only while the log has ids above its floor.
	pollLeast, pollBusy, pollMost = 4 * time.Millisecond, 20 * time.Millisecond, 250 * time.Millisecond
	busyPoll                      = 8
	// sweepEvery is how often a line reads from the start all the same, for rows that somebody has changed or loaded with SQL.
	sweepEvery = 30 * time.Second
	// deepLane is how many deliveries of one key a poll takes into the lanes. The others wait in the log, and hold up no other key.
	deepLane = 256
)

// deliveryKey tells a delivery from all others. Its id alone does not: a server that has gone back gives ids out again.
type deliveryKey struct {
	id    int64
	event string
}

// vintage says when a delivery that a line has in memory was read.
type vintage int

const (
	// current was read since the line last began anew.
	current vintage = iota
	// earlier was read before that. Its id may be another delivery's by now, and its mark may not count. If it is found again, its key
	// waits for the mark and is then read by key.
	earlier
)

// reading is what a line of a shared log knows of its own reads. mu of the line guards it.
type reading struct {
	// shards are those that this node delivers, and revision is the log's when the lanes were filled.
	shards   []int64
	revision Revision
	// lastID and horizon are as in Heartbeat.
	floor, lastID, horizon int64
	// known are the deliveries in the lanes, and those that are done and not yet written down as such.
	known map[deliveryKey]vintage
	// landed were written down since the last read began.
	landed []deliveryKey
	// deep are keys that polls leave out. Their deliveries are read by key.
	deep map[string]bool
	// polled is when the last poll ended, and swept when the last one from the start began. The next is due after pause, or after least if
	// hinted says that there is something to find.
	polled, swept time.Time
	pause, least  time.Duration
	hinted        bool
}

// due returns when to poll.
func (s *reading) due() time.Time {
	switch {
	case s.hinted:
		return s.polled.Add(s.least)
	case s.pause < pollMost || s.floor < s.lastID:
		return s.polled.Add(s.pause)
	default:
		return s.swept.Add(sweepEvery)
	}
}

// follow takes what a heartbeat says. revised says that its revision is not that of the heartbeat before: a poll may know a later one.
func (l *line) follow(h Heartbeat, shards []int64, revised bool) {
	l.mu.Lock()
	s := &l.shared
	if revised && s.revision != h.Revision || !slices.Equal(s.shards, shards) {
		s.shards = shards
		l.revise(h.Revision)
	}
	if s.revision.Epoch == h.Epoch {
		s.horizon = h.Horizon
	}
	l.mu.Unlock()
	l.noteLastID(h.LastID)
}

// noteLastID has the line poll at once if the log has given out ids.
func (l *line) noteLastID(id int64) {
	l.mu.Lock()
	s := &l.shared
	s.hinted, s.lastID = s.hinted || id != s.lastID, id
	l.mu.Unlock()
	l.nudge()
}

// hint has the line poll at once, because this node has announced something.
func (l *line) hint() {
	l.mu.Lock()
	news := !l.shared.hinted
	l.shared.hinted = true
	l.mu.Unlock()
	if news {
		l.nudge()
	}
}

// leads reports whether this node does for the subscriber what one node is to do: the one that delivers its first shard.
func (l *line) leads() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.outbox.share == nil || slices.Contains(l.shared.shards, 0)
}

// readAnew has the line read the log from the start.
func (l *line) readAnew() {
	l.mu.Lock()
	l.revise(l.shared.revision)
	l.mu.Unlock()
	l.nudge()
}

// revise forgets what is not in flight. What is in flight follows if it comes back undelivered: by then it may be dropped, or another
// node's. The caller holds mu.
func (l *line) revise(r Revision) {
	s := &l.shared
	if s.revision.Epoch != r.Epoch {
		s.horizon = 0
	}
	if s.revision.Changes != r.Changes {
		l.rest.hurry() // the operator's command may have reached another node
	}
	s.revision = r
	l.forgetRead()
	for _, lane := range l.lanes.byKey {
		lane[0].outdated = true
	}
}

// forgetRead forgets what is not in flight, and how far the log was read. The caller holds mu.
func (l *line) forgetRead() {
	s := &l.shared
	for _, d := range l.lanes.clearIdle() {
		delete(s.known, deliveryKey{d.ID, d.EventID})
	}
	for key := range s.known {
		s.known[key] = earlier
	}
	s.floor, s.swept, s.hinted = 0, time.Now(), true
	clear(s.deep)
	l.changes++
}

// fillShared reads what is this node's to deliver, as far as it is time to and there is room. It returns when to call it again.
func (l *line) fillShared(ctx context.Context) time.Time {
	l.readDeep(ctx)
	for {
		l.mu.Lock()
		due := l.shared.due()
		if l.reads.left(time.Now()) > 0 {
			due = l.reads.until
		}
		l.mu.Unlock()
		if due.After(time.Now()) {
			return due
		}
		if !l.poll(ctx) {
			return time.Now().Add(pollMost) // or sooner, as the end of a hand-over wakes the line
		}
	}
}

// mayRead reports whether there is anything to read for, and room for it. The caller holds mu, and begins the read if so.
func (l *line) mayRead(ctx context.Context) bool {
	s := &l.shared
	if l.lanes.hasOutdated {
		l.forgetRead()
	}
	for _, key := range s.landed { // a read that begins now does not see them any more
		delete(s.known, key)
	}
	s.landed = s.landed[:0]
	return len(s.shards) > 0 && l.lanes.size <= l.lanes.limit/2 && len(l.lanes.firstAttempts.regular) < fillBatch &&
		l.reads.left(time.Now()) == 0 && ctx.Err() == nil
}

// poll reads a page of new deliveries into the lanes, and reports whether it could.
func (l *line) poll(ctx context.Context) bool {
	l.mu.Lock()
	if !l.mayRead(ctx) {
		l.mu.Unlock()
		return false
	}
	s := &l.shared
	if s.polled, s.hinted = time.Now(), false; s.polled.Sub(s.swept) >= sweepEvery {
		s.floor, s.swept = 0, s.polled
	}
	p := Poll{Subscriber: l.name, Shards: s.shards, After: s.floor, Limit: fillBatch, Events: l.lanes.loadedEvents+fillBatch <= maxLoadedEvents}
	for key, v := range s.known {
		if key.id > s.floor && v != earlier {
			p.SkipIDs = append(p.SkipIDs, key.id)
		}
	}
	for key := range s.deep {
		p.SkipKeys = append(p.SkipKeys, key)
	}
	changes, horizon := l.changes, s.horizon // a horizon counts for the snapshots after it
	l.mu.Unlock()
	open, revision, err := l.outbox.share.log.Poll(ctx, p)
	l.noteRead(ctx, err)
	l.mu.Lock()
	defer l.mu.Unlock()
	s.polled = time.Now() // or polls that take longer than their pause would leave no time to hand anything over
	switch {
	case err != nil:
		s.hinted = true
		return false
	case l.changes != changes: // it is read anew
		return true
	case revision != s.revision:
		l.revise(revision)
		return true
	}
	for _, d := range open {
		if s.deep[d.Key] || len(l.lanes.byKey[d.Key]) >= deepLane || !l.admit(d) {
			s.deep[d.Key] = true
		}
	}
	switch n := len(open); {
	case n >= p.Limit:
		horizon, s.least, s.pause = min(horizon, open[n-1].ID), 0, 0
	case n >= busyPoll:
		s.least, s.pause = pollBusy, pollBusy
	case n > 0:
		s.least, s.pause = pollLeast, pollBusy
	default:
		s.least, s.pause = pollLeast, min(max(2*s.pause, pollBusy), pollMost)
	}
	s.floor = max(s.floor, horizon)
	return true
}

// readDeep reads the next deliveries of deep keys whose lanes are empty.
func (l *line) readDeep(ctx context.Context) {
	l.mu.Lock()
	s := &l.shared
	var keys []string
	if l.mayRead(ctx) {
		for key := range s.deep {
			if len(keys) < batchSize && l.lanes.byKey[key] == nil {
				keys = append(keys, key)
			}
		}
	}
	changes := l.changes
	l.mu.Unlock()
	if len(keys) == 0 {
		return
	}
	page, err := l.outbox.share.log.Next(ctx, l.name, keys)
	l.noteRead(ctx, err)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil || l.changes != changes {
		return
	}
	held := make(map[string]bool)
	for _, d := range page.Open {
		held[d.Key] = held[d.Key] || !l.admit(d)
	}
	for _, key := range keys {
		if !held[key] && !slices.Contains(page.Deep, key) { // all of it was read, so polls can go on with it
			delete(s.deep, key)
			s.hinted = true
		}
	}
}

// admit puts a delivery into its lane, unless the line has it already. It reports whether its key may go on. The caller holds mu.
func (l *line) admit(d Delivery) bool {
	s, key := &l.shared, deliveryKey{d.ID, d.EventID}
	v, known := s.known[key]
	if !known {
		d.Due = l.outbox.dueFromNow(d.Due)
		s.known[key] = current
		l.lanes.add(d).epoch = s.revision.Epoch
	}
	return v == current
}

// noteLanded notes that what became of a delivery is written down.
func (l *line) noteLanded(key deliveryKey) {
	l.mu.Lock()
	s := &l.shared
	s.landed = append(s.landed, key)
	awaited := s.known[key] != current || len(s.deep) > 0
	l.mu.Unlock()
	if awaited {
		l.nudge()
	}
}
