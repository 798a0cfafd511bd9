package events

import (
	"context"
	"hash/fnv"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"holon/transport/rendezvous"
)

// SharedLog is a Log that a server keeps, where several nodes announce and deliver at once. Each delivers for a part of the keys. That
// two take the same part for theirs, as while one has just come or was frozen, costs double work and nothing else: receipts tell what was
// handled, and each hands a key's events over in their order.
type SharedLog interface {
	// Shared reports whether that is so; without it the log is as any other.
	Shared() bool
	// Enlist says that a node delivers for some time from now on, and returns all that do, sorted, and how often an operator has changed
	// deliveries. No time takes the node off the list.
	Enlist(ctx context.Context, node string, during time.Duration) (nodes []string, changes int64, err error)
	// Mine returns a page of the open deliveries to a subscriber whose keys are in some of the shards.
	Mine(ctx context.Context, subscriber string, shards []int64, after int64, limit int) (Page, error)
	// Next returns the first open deliveries to a subscriber of some keys.
	Next(ctx context.Context, subscriber string, keys []string) (Page, error)
}

// Page is what SharedLog.Mine has found: deliveries with ids above the one asked for, and of each of their keys all that are open and come
// before, as far as they were committed.
type Page struct {
	Open []Delivery
	// Last is the highest id that was looked at, and More says that there are further ones.
	Last int64
	More bool
	// Deep are keys with more open deliveries than were returned.
	Deep []string
}

// Shards is how many parts a SharedLog divides the keys into. It is in the data: each delivery names its shard.
const Shards = 64

// ShardOf returns the part that a key belongs to.
func ShardOf(key string) int64 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(key)) // which does not fail
	return int64(h.Sum32() % Shards)
}

const (
	// enlistEvery is how often a node says that it delivers, and enlisted for how long that holds.
	enlistEvery = time.Second
	enlisted    = 3 * time.Second
	// tailEvery is how often a line looks for what other nodes have announced.
	tailEvery = 25 * time.Millisecond
	// hintEvery is the least time between two looks when this node announces a lot: one look then finds many.
	hintEvery = 4 * time.Millisecond
	// A sweep reads from the start, for what was committed late. It comes again after sweepLeast, or later when it takes long: after
	// sweepShare times as long, at most sweepMost.
	sweepLeast, sweepMost = 200 * time.Millisecond, 500 * time.Millisecond
	sweepShare            = 20
)

// share is an outbox's part in a shared log.
type share struct {
	log SharedLog
	// node names this run of the outbox.
	node string
	// shards are those that it delivers, nil before it knows.
	shards atomic.Pointer[[]int64]
	// epoch is the log's, as seen last. It is set before shards.
	epoch atomic.Pointer[string]
}

// newShare returns nil for a log that no other node delivers from.
func newShare(store Log) *share {
	log, ok := store.(SharedLog)
	if !ok || !log.Shared() {
		return nil
	}
	return &share{log: log, node: uuid.Must(uuid.NewV7()).String()}
}

// has reports whether a shard is this node's. The first one stands for work that one node is to do.
func (s *share) has(shard int64) bool {
	shards := s.shards.Load()
	return shards != nil && slices.Contains(*shards, shard)
}

// leads reports whether work is this node's that one node is to do, as it always is where nobody shares the log.
func (o *Outbox) leads() bool { return o.share == nil || o.share.has(0) }

// Leads reports whether this node is the one that does what is to be done once for all nodes that run the module. For some seconds after
// one of them has died or was frozen there may be none, or two.
func (o *Outbox) Leads() bool { return o.leads() }

// SetDraining has the other nodes of a shared log take over this node's keys and timers, within two seconds, or ends that.
func (o *Outbox) SetDraining(on bool) { o.draining.Store(on) }

// keepShare says that this node delivers until ctx ends, and finds out which part is its own.
func (o *Outbox) keepShare(ctx context.Context) {
	s := o.share
	last := context.WithoutCancel(ctx)
	defer func() {
		ctx, cancel := context.WithTimeout(last, enlistEvery)
		defer cancel()
		_, _, _ = s.log.Enlist(ctx, s.node, 0) // or the others take over a little later
	}()
	tick := time.NewTicker(enlistEvery)
	defer tick.Stop()
	var seen int64 = -1
	first := true
	var failing trouble
	for {
		during := enlisted
		if o.draining.Load() {
			during = 0
		}
		nodes, changes, err := s.log.Enlist(ctx, s.node, during)
		var epoch string
		if err == nil {
			epoch, err = o.epoch(ctx)
		}
		switch {
		case err == nil && first && len(nodes) > 1:
			first = false // the others deliver for this node's part until they notice it
		case err == nil:
			if lasted, tell := failing.over(); tell {
				o.log.Info("the event log is reached again", "after", lasted)
			}
			mine := partOf(s.node, nodes)
			if was := s.shards.Load(); was == nil || !slices.Equal(*was, mine) || changes != seen || epoch != *s.epoch.Load() {
				s.epoch.Store(&epoch)
				s.shards.Store(&mine)
				seen = changes
				for _, l := range o.lines {
					l.readAnew()
				}
				o.timers.now()
			}
		case ctx.Err() == nil && failing.again(err):
			o.log.Error("the event log cannot be reached: events wait", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// partOf returns the shards of a node.
func partOf(node string, nodes []string) []int64 {
	mine := []int64{}
	for shard := range int64(Shards) {
		if rendezvous.Owner("shard", strconv.FormatInt(shard, 10), nodes) == node {
			mine = append(mine, shard)
		}
	}
	return mine
}

// deliveryKey tells a delivery from all others. Its id alone does not: a server that has gone back gives ids out again.
type deliveryKey struct {
	id    int64
	event string
}

// reading is what a line of a shared log knows of its own reads. mu of the line guards it.
type reading struct {
	// known are the deliveries in the lanes, and those that are done and not yet written down as such.
	known map[deliveryKey]bool
	// landed were written down since the last read began.
	landed []deliveryKey
	// tail is the highest id that was taken into the lanes, and tailAt when to look beyond. sweep is how far the sweep has come that reads
	// all from the start again, and sweepAt when it goes on.
	tail, sweep     int64
	tailAt, sweepAt time.Time
	// looked is when the last look began.
	looked time.Time
	// deep are keys with more open deliveries than are in the lanes.
	deep map[string]bool
}

// readAnew forgets what is not in flight, and reads it from the log. What is in flight follows if it comes back undelivered: by then it
// may be dropped, or another node's.
func (l *line) readAnew() {
	l.mu.Lock()
	l.forgetRead()
	for _, lane := range l.lanes.byKey {
		lane[0].outdated = true
	}
	l.mu.Unlock()
	l.nudge()
}

// forgetRead forgets what is not in flight, and how far the log was read. The caller holds mu.
func (l *line) forgetRead() {
	s := &l.shared
	for _, it := range l.lanes.forget() {
		delete(s.known, deliveryKey{it.ID, it.EventID})
	}
	s.tail, s.sweep, s.tailAt, s.sweepAt = 0, 0, time.Time{}, time.Time{}
	clear(s.deep)
	l.changes++
}

// fillShared reads what is this node's to deliver, as far as it is time to and there is room.
func (l *line) fillShared(ctx context.Context) {
	l.mu.Lock()
	if l.lanes.outdated {
		l.forgetRead()
	}
	l.mu.Unlock()
	shards := l.outbox.share.shards.Load()
	if shards == nil || len(*shards) == 0 {
		return
	}
	if keys := l.deepKeys(); len(keys) > 0 {
		l.take(ctx, func() (Page, error) { return l.outbox.share.log.Next(ctx, l.name, keys) })
	}
	for more := true; more; {
		l.mu.Lock()
		now := time.Now()
		after, due := l.shared.tail, !now.Before(l.shared.tailAt)
		if due {
			l.shared.looked = now
		}
		l.mu.Unlock()
		if !due {
			break
		}
		page, ok := l.take(ctx, func() (Page, error) { return l.outbox.share.log.Mine(ctx, l.name, *shards, after, fillBatch) })
		if !ok {
			return
		}
		l.mu.Lock()
		l.shared.tail = max(l.shared.tail, page.Last)
		if more = page.More; !more && !l.shared.tailAt.After(l.shared.looked) { // else something was announced meanwhile
			l.shared.tailAt = l.shared.looked.Add(tailEvery)
		}
		l.mu.Unlock()
	}
	l.sweep(ctx, *shards)
}

// sweep reads a page of what lies before the tail, for what was committed after others with higher ids.
func (l *line) sweep(ctx context.Context, shards []int64) {
	began := time.Now()
	l.mu.Lock()
	after, due := l.shared.sweep, !began.Before(l.shared.sweepAt)
	l.mu.Unlock()
	if !due {
		return
	}
	page, ok := l.take(ctx, func() (Page, error) { return l.outbox.share.log.Mine(ctx, l.name, shards, after, fillBatch) })
	if !ok {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	pause := min(sweepShare*time.Since(began), sweepMost)
	if l.shared.sweep = page.Last; !page.More {
		l.shared.sweep, pause = 0, max(pause, sweepLeast)
	}
	l.shared.sweepAt = time.Now().Add(pause)
}

// deepKeys returns keys of which all that was read has been delivered, and of which there is more.
func (l *line) deepKeys() (keys []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key := range l.shared.deep {
		if len(keys) < batchSize && l.lanes.byKey[key] == nil {
			keys = append(keys, key)
			delete(l.shared.deep, key)
		}
	}
	return keys
}

// take reads a page into the lanes, unless there is no room or a read has just failed.
func (l *line) take(ctx context.Context, read func() (Page, error)) (page Page, ok bool) {
	l.mu.Lock()
	s := &l.shared
	if l.lanes.size > l.lanes.limit/2 || l.reads.left(time.Now()) > 0 || ctx.Err() != nil {
		l.mu.Unlock()
		return Page{}, false
	}
	for _, key := range s.landed { // this read does not see them any more
		delete(s.known, key)
	}
	s.landed = nil
	changes, epoch := l.changes, *l.outbox.share.epoch.Load()
	l.mu.Unlock()
	page, err := read()
	if l.noteRead(ctx, err); err != nil {
		return Page{}, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changes != changes {
		return Page{}, false // it is read anew
	}
	for _, d := range page.Open {
		if key := (deliveryKey{d.ID, d.EventID}); !s.known[key] {
			d.Due = l.outbox.dueFromNow(d.Due)
			s.known[key] = true
			l.lanes.add(d).epoch = epoch
		}
	}
	for _, key := range page.Deep {
		s.deep[key] = true
	}
	return page, true
}

// noteLanded notes that what became of a delivery is written down.
func (l *line) noteLanded(key deliveryKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shared.landed = append(l.shared.landed, key)
}

// hint has a line read at once when something was announced here that is its own to deliver.
func (l *line) hint() {
	l.mu.Lock()
	l.shared.tailAt = l.shared.looked.Add(hintEvery)
	l.mu.Unlock()
	l.nudge()
}
