package relay

import (
	"context"
	"maps"
	"slices"
	"time"

	"holon/transport/runtime/delivery/model"
)

const (
	// These constants set the pause between two polls of the database:
	//   - Polls are at least minPollPause apart.
	//   - After a poll that found at least busyPollSize deliveries, the pause is busyPollPause, so that the next poll finds a larger
	//     batch.
	//   - Each empty poll doubles the pause, up to maxPollPause. From then on, the reader polls only if the log has assigned ids that
	//     it may not have read.
	minPollPause, busyPollPause, maxPollPause = 4 * time.Millisecond, 20 * time.Millisecond, 250 * time.Millisecond
	busyPollSize                              = 8
	// fullScanInterval is how often the reader scans the log from the beginning, to find rows that were changed or inserted directly
	// with SQL.
	fullScanInterval = 30 * time.Second
	// maxQueuedPerKey limits how many deliveries of one event key a poll adds to the queue. The rest stay in the log, so that one busy
	// key cannot fill the queue. The limit applies once the whole queue has smallQueueSize deliveries.
	maxQueuedPerKey = 256
	smallQueueSize  = 2048
)

// deliveryKey identifies a delivery. Its id alone does not, because a database that was restored assigns ids again.
type deliveryKey struct {
	id    int64
	event string
}

// pollReader fills a subscriber's queue by polling an event log on PostgreSQL, to which several nodes write. queue.mu guards its
// fields.
//
// PostgreSQL does not commit deliveries in the order of their ids. So the reader cannot simply continue after the last id that it has
// read. Instead it keeps readUpTo, the id up to which it has read everything. Each poll returns the deliveries above that id that are
// not in memory yet. readUpTo advances only as far as completeUpTo, the id up to which all writing transactions have ended.
//
// The events of a key stay in order, because a snapshot that has an event also has all earlier events of its key.
type pollReader struct {
	readerBase
	// shards are the hash partitions of event keys that this node delivers to the subscriber. revision is the version that the log had
	// when the queue was filled.
	shards   []int64
	revision model.Revision
	// These are delivery ids. The reader has read every unfinished delivery up to readUpTo. lastID is the highest id that the log has
	// assigned. No new delivery can appear up to completeUpTo, because all transactions that got such ids have ended.
	readUpTo, lastID, completeUpTo int64
	// inMemory keeps a poll from queuing a delivery twice. It has the queued deliveries, and the finished deliveries whose results are
	// not saved yet.
	//
	// The value is true if the delivery is stale, which means that it was read before the queue was last reloaded. A stale delivery's
	// id may belong to another delivery by now, and the store may ignore its result. If a poll returns a stale delivery, that event
	// key waits until the result is saved. The key is then read separately.
	inMemory map[deliveryKey]bool
	// savedSinceRead lists the finished deliveries whose results were saved after the last read of the log began. The next read
	// removes them from inMemory.
	savedSinceRead []deliveryKey
	// skippedKeys are event keys that normal polls skip, because the key has too many deliveries queued or must wait for a result to
	// be saved. readSkippedKeys reads their deliveries with a query of its own.
	skippedKeys map[string]bool
	// polledAt is when the last poll ended. scannedAt is when the last scan from the beginning of the log began.
	polledAt, scannedAt time.Time
	// The next poll is due after pause. If hasNews is true, the log probably has new deliveries, and the poll is due after minPause.
	pause, minPause time.Duration
	hasNews         bool
}

func (r *pollReader) fillQueue(ctx context.Context) (next time.Time) {
	r.readSkippedKeys(ctx)
	hasRefilled := r.refillTenant(ctx)
	next = r.pollWhileDue(ctx)
	if hasRefilled { // another tenant may wait
		return time.Now()
	}
	return next
}

// pollWhileDue reads new deliveries, and returns when the next poll is due.
func (r *pollReader) pollWhileDue(ctx context.Context) (next time.Time) {
	for {
		if due := r.nextPollTime(); due.After(time.Now()) {
			return due
		}
		if !r.poll(ctx) {
			return time.Now().Add(maxPollPause) // or sooner, because each finished send wakes the loop
		}
	}
}

// nextPollTime returns when the next poll is due.
func (r *pollReader) nextPollTime() time.Time {
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	switch {
	case r.queue.readBackoff.remainingPause(time.Now()) > 0:
		return r.queue.readBackoff.until
	case r.hasNews:
		return r.polledAt.Add(r.minPause)
	case r.pause < maxPollPause || r.readUpTo < r.lastID:
		return r.polledAt.Add(r.pause)
	default:
		return r.scannedAt.Add(fullScanInterval)
	}
}

// poll reads a page of new deliveries into the queue. It returns false if it could not read.
func (r *pollReader) poll(ctx context.Context) bool {
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if !r.beginRead(ctx) {
		return false
	}
	if r.polledAt, r.hasNews = time.Now(), false; r.polledAt.Sub(r.scannedAt) >= fullScanInterval {
		r.readUpTo, r.scannedAt = 0, r.polledAt
	}
	query := r.newQuery(r.readUpTo)
	query.Tenants = slices.Collect(maps.Keys(q.keys.unread))
	completeUpTo := r.completeUpTo // valid only for snapshots that are taken later
	open, isCurrent, err := r.read(ctx, query)
	r.polledAt = time.Now() // otherwise polls that take longer than their pause would leave no time for sending
	if !isCurrent {
		r.hasNews = r.hasNews || err != nil
		return err == nil
	}
	r.addPage(open, query.After, completeUpTo)
	switch n := len(open); {
	case n >= query.Limit:
		completeUpTo, r.minPause, r.pause = min(completeUpTo, open[n-1].ID), 0, 0
	case n >= busyPollSize:
		r.minPause, r.pause = busyPollPause, busyPollPause
	case n > 0:
		r.minPause, r.pause = minPollPause, busyPollPause
	default:
		r.minPause, r.pause = minPollPause, min(max(2*r.pause, busyPollPause), maxPollPause)
	}
	r.readUpTo = max(r.readUpTo, completeUpTo)
	return true
}

// refillTenant reads one page for a tenant that normal polls leave out, if one has space again. It reports whether it has read.
func (r *pollReader) refillTenant(ctx context.Context) bool {
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.keys.unread) == 0 || !r.beginRead(ctx) {
		return false
	}
	tenant, ok := q.keys.tenantToRefill(func(tenant string) bool { return q.keys.needsRefillOf(tenant) && r.countDue(tenant) < ReadBatchSize })
	if !ok {
		return false
	}
	query := r.newQuery(q.keys.unread[tenant].after)
	query.Tenants = []string{tenant}
	query.OnlyTenants = true
	query.Limit = min(query.Limit, q.keys.roomFor(tenant))
	completeUpTo := r.completeUpTo
	open, isCurrent, _ := r.read(ctx, query) // read has logged the error
	if !isCurrent {
		return false
	}
	delete(q.keys.unread, tenant)
	r.addPage(open, query.After, completeUpTo)
	if n := len(open); n == query.Limit && q.keys.unread[tenant] == nil {
		q.keys.unread[tenant] = &unreadRange{after: max(query.After, min(completeUpTo, open[n-1].ID))}
	}
	return true
}

// newQuery returns a query for the deliveries above an id that are not in memory. The caller holds queue.mu.
func (r *pollReader) newQuery(after int64) model.Poll {
	keys := r.queue.keys
	query := model.Poll{
		Subscriber: r.subscriber, Shards: r.shards, After: after, SkipKeys: slices.Collect(maps.Keys(r.skippedKeys)),
		Limit: ReadBatchSize, Events: keys.loadedEvents+ReadBatchSize <= keys.loadedLimit,
	}
	for key, stale := range r.inMemory {
		if key.id > after && !stale {
			query.SkipIDs = append(query.SkipIDs, key.id)
		}
	}
	return query
}

// read runs a query. isCurrent is false after an error, or if the queue was emptied for a reload. The caller holds queue.mu, which read
// releases meanwhile.
func (r *pollReader) read(ctx context.Context, query model.Poll) (open []model.Delivery, isCurrent bool, err error) {
	generation := r.generation
	r.queue.mu.Unlock()
	open, revision, err := r.cfg.Ports.Poller.Poll(ctx, query)
	r.recordReadResult(ctx, err)
	r.queue.mu.Lock()
	if err == nil && r.generation == generation && revision != r.revision {
		r.reloadAtRevision(revision)
	}
	return open, err == nil && r.generation == generation, err
}

// addPage queues the result of a poll for the ids above after. From the first delivery for which a tenant has no space, normal polls leave
// that tenant out. completeUpTo is r.completeUpTo from before the poll. The caller holds queue.mu.
func (r *pollReader) addPage(open []model.Delivery, after, completeUpTo int64) {
	keys := r.queue.keys
	for _, d := range open {
		switch tenant := keys.tenantOf(d.Key); {
		case keys.unread[tenant] != nil:
		case !r.hasRoomFor(d.Key):
			keys.unread[tenant] = &unreadRange{after: max(after, min(completeUpTo, d.ID-1))}
		case r.skippedKeys[d.Key] || !r.enqueueIfNew(d):
			r.skippedKeys[d.Key] = true
		}
	}
}

// hasRoomFor reports whether the tenant of an event key may have another delivery in memory. The caller holds queue.mu.
func (r *pollReader) hasRoomFor(key string) bool {
	keys := r.queue.keys
	tenant := keys.tenantOf(key)
	return !keys.hasTenants || (keys.roomFor(tenant) > 0 && r.countDue(tenant) < 2*ReadBatchSize)
}

// countDue counts a tenant's new deliveries that are ready to send. A page or two of these are enough. It leaves out topics with groups of
// their own, which are read as far as the queue has space, to find the events behind another topic's burst. The caller holds queue.mu.
func (r *pollReader) countDue(tenant string) int {
	if sq := r.queue.keys.defaultGroup.subqueues[tenant]; sq != nil {
		return len(sq.firstAttempts.regular)
	}
	return 0
}

// readSkippedKeys reads the next deliveries of the event keys in r.skippedKeys, such as very busy keys, which normal polls leave out.
// It reads a key only when that key has no delivery left in the queue.
func (r *pollReader) readSkippedKeys(ctx context.Context) {
	q := r.queue
	q.mu.Lock()
	var keys []string
	if r.beginRead(ctx) {
		for key := range r.skippedKeys {
			if len(keys) < BatchSize && q.keys.byKey[key] == nil && r.hasRoomFor(key) {
				keys = append(keys, key)
			}
		}
	}
	generation := r.generation
	q.mu.Unlock()
	if len(keys) == 0 {
		return
	}
	page, err := r.cfg.Ports.Poller.Next(ctx, r.subscriber, keys)
	r.recordReadResult(ctx, err)
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil || r.generation != generation {
		return
	}
	blocked := make(map[string]bool)
	for _, d := range page.Open {
		blocked[d.Key] = blocked[d.Key] || !r.hasRoomFor(d.Key) || !r.enqueueIfNew(d)
	}
	for _, key := range keys {
		if !blocked[key] && !slices.Contains(page.Deep, key) { // the key was read completely, so polls can include it again
			delete(r.skippedKeys, key)
			r.hasNews = true
		}
	}
}

// beginRead prepares a read of the log, and reports whether the read may start now. The caller holds queue.mu, and must start the read
// if the result is true.
func (r *pollReader) beginRead(ctx context.Context) bool {
	q := r.queue
	if q.keys.hasOutdated {
		r.clearQueue()
	}
	for _, key := range r.savedSinceRead { // a read that begins now no longer finds them
		delete(r.inMemory, key)
	}
	r.savedSinceRead = r.savedSinceRead[:0]
	needsDeliveries := q.keys.needsRefill() && (q.keys.hasTenants || r.countDue("") < ReadBatchSize)
	mayRead := len(r.shards) > 0 && q.readBackoff.remainingPause(time.Now()) == 0 && ctx.Err() == nil
	return needsDeliveries && mayRead
}

// enqueueIfNew queues a delivery, unless the delivery is in memory already. It returns false if later deliveries of the same key must wait.
// They must wait if the copy in memory was read before the queue was last reloaded, or if the key has too many deliveries queued. The
// caller holds queue.mu.
func (r *pollReader) enqueueIfNew(d model.Delivery) bool {
	fits := r.queue.keys.size < smallQueueSize || len(r.queue.keys.byKey[d.Key]) < maxQueuedPerKey
	key := deliveryKey{d.ID, d.EventID}
	stale, known := r.inMemory[key]
	if fits && !known {
		r.inMemory[key] = false
		r.enqueue(d).revision = r.revision
	}
	return fits && !stale
}

// reloadAtRevision empties the queue, so that the next poll fills it again. revision is the log's current version. The caller holds
// queue.mu.
//
// Deliveries in flight are marked as outdated, and are discarded if their attempt does not finish them. By then an operator may have
// dropped them, or another node may be responsible for them.
func (r *pollReader) reloadAtRevision(revision model.Revision) {
	if r.revision.Epoch != revision.Epoch {
		r.completeUpTo = 0
	}
	if r.revision.Changes != revision.Changes {
		r.queue.skipGroupPauses() // an operator's command may have gone to another node
	}
	r.revision = revision
	r.clearQueue()
	for _, deliveries := range r.queue.keys.byKey {
		deliveries[0].outdated = true
	}
}

// clearQueue discards all deliveries that are not in flight, and makes the next poll read the log from the beginning. The caller holds
// queue.mu.
func (r *pollReader) clearQueue() {
	for _, d := range r.queue.keys.removeAllNotInFlight() {
		delete(r.inMemory, deliveryKey{d.ID, d.EventID})
	}
	for key := range r.inMemory {
		r.inMemory[key] = true
	}
	r.readUpTo, r.scannedAt, r.hasNews = 0, time.Now(), true
	clear(r.skippedKeys)
	clear(r.queue.keys.unread)
	r.generation++
}

// applyHeartbeat updates the reader with the state of the log, which the node reads at each renewal of its lease. It reloads the queue
// if this node's share of the event keys (shards) or the log's version has changed.
//
// revisionChanged is true if the log's version differs from that of the previous heartbeat. Comparing with r.revision alone is not
// enough, because a poll may already have seen a newer version than h has.
func (r *pollReader) applyHeartbeat(h model.Heartbeat, shards []int64, revisionChanged bool) {
	r.queue.mu.Lock()
	if revisionChanged && r.revision != h.Revision || !slices.Equal(r.shards, shards) {
		r.shards = shards
		r.reloadAtRevision(h.Revision)
	}
	if r.revision.Epoch == h.Epoch {
		r.completeUpTo = h.Horizon
	}
	r.queue.mu.Unlock()
	r.setLastID(h.LastID)
}

// setLastID records the highest delivery id that the log has assigned. If that id has changed, the reader polls soon.
func (r *pollReader) setLastID(id int64) {
	r.queue.mu.Lock()
	r.hasNews, r.lastID = r.hasNews || id != r.lastID, id
	r.queue.mu.Unlock()
	r.queue.wakeDeliveryLoop()
}

// onCommit makes the reader poll soon. It does not queue the delivery directly, because another node may be responsible for the
// delivery's key.
func (r *pollReader) onCommit(model.Delivery) {
	r.queue.mu.Lock()
	hadNews := r.hasNews
	r.hasNews = true
	r.queue.mu.Unlock()
	if !hadNews {
		r.queue.wakeDeliveryLoop()
	}
}

func (r *pollReader) onResultSaved(key deliveryKey) {
	r.queue.mu.Lock()
	r.savedSinceRead = append(r.savedSinceRead, key)
	awaited := r.inMemory[key] || len(r.skippedKeys) > 0
	r.queue.mu.Unlock()
	if awaited {
		r.queue.wakeDeliveryLoop()
	}
}

func (r *pollReader) reloadQueue() {
	r.queue.mu.Lock()
	r.reloadAtRevision(r.revision)
	r.queue.mu.Unlock()
	r.queue.wakeDeliveryLoop()
}

func (r *pollReader) onRetry([]model.Delivery, *resultWriter) {
	r.reloadQueue()
	r.queue.retryNow()
}

// runsSubscriberMaintenance reports whether this node runs the maintenance for the subscriber, such as the repair after a restore from a
// backup. That is the node which delivers the first hash partition of the event keys (shard 0) to this subscriber.
func (r *pollReader) runsSubscriberMaintenance() bool {
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	return slices.Contains(r.shards, 0)
}

func (r *pollReader) onDrop(map[int64]bool) { r.reloadQueue() }
func (r *pollReader) deliversAnyKeys() bool { return len(r.shards) > 0 }
func (*pollReader) recheckLog()             {}
