package eventlog

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/wake"
)

const (
	// PollInterval is the time between two calls of [Log.NewEventIDs]. At its ticks, the node's relays send a statement anyway.
	PollInterval = relay.HeartbeatInterval / 2
	// insertMargin is how long after the time in its id an event may reach the server. The commit may then take any time.
	insertMargin = 10 * time.Second
	// bucketPrefixLength is how many characters the ids of a bucket have in common. They stand for 256 ms.
	bucketPrefixLength = 11
)

// Cursor is a position in an event log on PostgreSQL, from which [Log.NewEventIDs] finds the events that any node commits. It stays valid
// when the database is closed and opened again. The zero value has no position yet.
//
// Event ids begin with a time, and are not in the order of commits. So a Cursor remembers all events from a floor on, in buckets of ids.
// A poll reads only the buckets whose checksum has changed. A count would miss an event that arrives while another is erased. The floor
// follows the server's clock at the distance insertMargin, but waits for the transactions that have inserted an event. Other
// transactions do not affect it.
type Cursor struct {
	epoch string
	// floor is the prefix of the first bucket. nextFloor replaces it after the next poll, which is the first that is sure to see the commits
	// of the transactions for which the floor has waited.
	floor, nextFloor string
	buckets          map[string]*bucket
	// horizon has times in microseconds in place of ids.
	horizon committedIDTracker
}

// bucket describes the events whose ids have a common prefix. checksum includes all topics, and returned only the requested ones.
type bucket struct {
	checksum int64
	returned map[string]bool
}

// recentEvents is the result of selectRecentEvents. Now is the server's time in microseconds.
type recentEvents struct {
	Epoch     string
	Now       int64
	Checksums map[string]int64
	Writers   []string
}

// eventsFromSQL is a subquery for the events from the id $1 on. It guides the planner in the same way as selectPoll.
const eventsFromSQL = `FROM {events} WHERE id >= (SELECT $1::text) ORDER BY id LIMIT (SELECT 1e18::bigint)`

var (
	bucketSQL = fmt.Sprintf(`left(id, %d)`, bucketPrefixLength)
	// selectRecentEvents lists the writers only if $2 is true, because pg_locks has the locks of the whole server.
	selectRecentEvents = logSQL.addForPostgres(`SELECT json_build_object('Epoch', ` + currentEpoch + `, 'Now', (extract(epoch FROM now()) * 1e6)::bigint,
		'Checksums', (SELECT json_object_agg(prefix, n) FROM (
			SELECT prefix, sum(hashtext(id) + 4294967296) AS n
			FROM (SELECT id, ` + bucketSQL + ` AS prefix ` + eventsFromSQL + `) AS recent GROUP BY prefix) AS buckets),
		'Writers', ARRAY(` + lockHoldersSQL("{events}", "$2::boolean") + `))::text`)
	selectIDsOfBuckets = logSQL.addForPostgres(`SELECT id, ` + epochToConfirm + ` FROM (SELECT id, topic ` + eventsFromSQL + `) AS recent
		WHERE ` + bucketSQL + ` = ANY ($2::text[]) AND topic = ANY ($3::text[])`)
)

// NewEventIDs returns the ids of the topics' events that were committed since the last call with c, in ascending order. It returns each
// event once, and only when a synchronous standby has it. After an error, the next call returns the events. It is for PostgreSQL only.
//
// isContinuous is false if c has begun at the end of the log. It does so at the first call, after a restart, failover or restore of the
// database, and if the server's clock was set back.
func (l *Log) NewEventIDs(ctx context.Context, c *Cursor, topics []string) (ids []string, isContinuous bool, err error) {
	needsWriters := len(c.buckets) > 0 // an idle log costs nothing, wherever the floor is
	recent, err := l.readRecentEvents(ctx, c.floor, needsWriters)
	if err != nil {
		return nil, false, err
	}
	if recent.Epoch != c.epoch || floorAt(recent.Now, insertMargin/2) < c.floor {
		return nil, false, l.moveToEnd(ctx, c, topics, recent)
	}
	ids, err = l.readChangedBuckets(ctx, c, topics, recent.Checksums)
	if err != nil {
		return nil, false, err
	}
	c.raiseFloor()
	if needsWriters {
		horizon := c.horizon.updateFromSample(recent.Epoch, writersSnapshot{recent.Now, recent.Writers})
		c.nextFloor = floorAt(horizon, insertMargin)
	}
	return ids, true, nil
}

// moveToEnd makes c skip all events that are committed by now.
func (l *Log) moveToEnd(ctx context.Context, c *Cursor, topics []string, server recentEvents) error {
	*c = Cursor{floor: floorAt(server.Now, insertMargin), buckets: make(map[string]*bucket)}
	recent, err := l.readRecentEvents(wake.Together(ctx, false), c.floor, false)
	if err != nil {
		return err
	}
	if _, err := l.readChangedBuckets(ctx, c, topics, recent.Checksums); err != nil {
		return err
	}
	c.epoch = server.Epoch
	return nil
}

// readRecentEvents sums up the events from a floor on, or none if that is empty. It also measures how far this node's clock is behind.
func (l *Log) readRecentEvents(ctx context.Context, floor string, withWriters bool) (recent recentEvents, err error) {
	if floor == "" {
		floor = "g" // sorts after all ids
	}
	var text string
	if !l.db.combine(ctx, kindOfLastTick(), selectRecentEvents, &text, floor, withWriters) {
		text, err = queryValueReadOnly[string](ctx, l.db, selectRecentEvents, floor, withWriters)
	}
	if err == nil {
		err = json.Unmarshal([]byte(text), &recent)
	}
	if err != nil {
		return recent, fmt.Errorf("count the recent events: %w", err)
	}
	l.ids.followServerClock(fromUnixMicros(recent.Now))
	return recent, nil
}

// kindOfLastTick returns the kind of the statement that the node's relays have sent at the last tick of PollInterval.
func kindOfLastTick() string {
	if time.Until(wake.NextTick(time.Now(), relay.HeartbeatInterval)) > PollInterval {
		return kindHeartbeat
	}
	return kindPoll
}

// readChangedBuckets returns the ids that c has not returned yet. It changes c only if it succeeds.
func (l *Log) readChangedBuckets(ctx context.Context, c *Cursor, topics []string, checksums map[string]int64) ([]string, error) {
	maps.DeleteFunc(checksums, func(prefix string, n int64) bool { return c.buckets[prefix] != nil && c.buckets[prefix].checksum == n })
	if len(checksums) == 0 {
		return nil, nil
	}
	changed := slices.Sorted(maps.Keys(checksums))
	var toConfirm string
	scan := func(r rowScanner, id *string) error { return r.Scan(id, &toConfirm) }
	ids, err := queryRowsReadOnly(ctx, l.db, selectIDsOfBuckets, scan, changed[0], changed, topics)
	if err == nil {
		err = l.poller.standby.confirm(ctx, l.db, toConfirm)
	}
	if err != nil {
		return nil, fmt.Errorf("read the ids of new events: %w", err)
	}
	return c.record(checksums, ids), nil
}

// record saves the checksums and ids of some buckets, and returns the new ids in order.
func (c *Cursor) record(checksums map[string]int64, ids []string) (newIDs []string) {
	for prefix, n := range checksums {
		if c.buckets[prefix] == nil {
			c.buckets[prefix] = &bucket{returned: make(map[string]bool)}
		}
		c.buckets[prefix].checksum = n
	}
	for _, id := range ids {
		b := c.buckets[id[:min(len(id), bucketPrefixLength)]]
		if !b.returned[id] {
			b.returned[id] = true
			newIDs = append(newIDs, id)
		}
	}
	slices.Sort(newIDs)
	return newIDs
}

func (c *Cursor) raiseFloor() {
	c.floor = max(c.floor, c.nextFloor)
	maps.DeleteFunc(c.buckets, func(prefix string, _ *bucket) bool { return prefix < c.floor })
}

// floorAt returns the prefix of the bucket that lies a margin before a time.
func floorAt(micros int64, margin time.Duration) string {
	return minEventIDAt(fromUnixMicros(micros).Add(-margin))[:bucketPrefixLength]
}

// LoadForWatchers returns the events with the given ids, in that order. It leaves out the parked messages of inlets, which are no valid
// events. isComplete is false if the log has lost one of the events.
func (l *Log) LoadForWatchers(ctx context.Context, ids []string) (events []*model.Event, isComplete bool, err error) {
	deliveries := mapSlice(ids, func(id string) *model.Delivery { return &model.Delivery{EventID: id} })
	if err := l.events.Load(ctx, deliveries); err != nil {
		return nil, false, err
	}
	isComplete = true
	for _, d := range deliveries {
		switch e := d.Event; {
		case e == nil:
			isComplete = false
		case !bytes.HasPrefix(e.Data, []byte(storedwork.ParkedMessagePrefix)):
			e.RemovedFields = l.db.history.RemovedFields(e.Topic)
			events = append(events, e)
		}
	}
	return events, isComplete, nil
}
