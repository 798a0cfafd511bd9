package eventlog

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"holon/modules/storage"
	"holon/modules/storage/internal/writeflag"
	"holon/transport/events"
	"holon/transport/wake"
)

// catchUpStore creates the deliveries that a subscriber lacks because the publishing release did not know it yet.
type catchUpStore struct {
	db         *database
	deliveries *deliveryWriter
}

var (
	insertListening = logSQL.both(`INSERT INTO listening (subscriber, topic, since) VALUES ($1, $2, $3)
		ON CONFLICT (subscriber, topic) DO UPDATE SET since = listening.since RETURNING since`)
	updateListening = logSQL.both(`UPDATE listening SET since = $3 WHERE subscriber = $1 AND topic = $2`)
	selectCaughtUp  = logSQL.perEngine(
		`SELECT subscriber, event FROM caught_up WHERE subscriber IN (SELECT value FROM json_each($1))`,
		`SELECT subscriber, event FROM caught_up WHERE subscriber IN (SELECT value FROM json_array_elements_text($1::json) AS value)`)
	insertCaughtUp = logSQL.both(`INSERT INTO caught_up (subscriber, event) VALUES ($1, $2) ON CONFLICT DO NOTHING`)
	upsertCaughtUp = logSQL.both(upsertCaughtUpText)
	// $2 are topics and $3 the subscriber, both between commas.
	selectMissingEvents = logSQL.perEngine(
		`SELECT id, key, topic FROM events WHERE id > $1 AND instr($2, ',' || topic || ',') AND
			NOT instr(',' || subscribers || ',', $3) ORDER BY id LIMIT $4`,
		`SELECT id, key, topic FROM events WHERE id > $1 AND 0 < strpos($2, ',' || topic || ',') AND
			0 = strpos(',' || subscribers || ',', $3) ORDER BY id LIMIT $4`)
	selectOpenAfter = logSQL.both(`SELECT id, event FROM deliveries WHERE subscriber = $1 AND event > $2 AND replay = '' AND parked = 0 ORDER BY event`)

	updateSubscribers = logSQL.both(`UPDATE events SET subscribers = CASE subscribers WHEN '' THEN $1 ELSE subscribers || ',' || $1 END WHERE id = $2`)
	setLockTimeout    = logSQL.postgres(`SET LOCAL lock_timeout = '250ms'`)
	lockDeliveries    = logSQL.postgres(`LOCK TABLE deliveries IN SHARE ROW EXCLUSIVE MODE`)
	// reorderDeliveries gives new ids to the deliveries of each key, from the first that has a lower id than one of an earlier event.
	reorderDeliveries = logSQL.postgres(`WITH open AS (
			SELECT id, key, event, id < max(id) OVER (PARTITION BY key ORDER BY event) AS early FROM deliveries
			WHERE subscriber = $1 AND event >= $2 AND replay = '' AND parked = 0
		), marked AS (
			SELECT id, event, bool_or(early) OVER (PARTITION BY key ORDER BY event) AS moves FROM open
		), moved AS (
			SELECT id, nextval('delivery_ids') AS next FROM (SELECT id FROM marked WHERE moves ORDER BY event) AS in_order
		) UPDATE deliveries AS d SET id = moved.next FROM moved WHERE d.id = moved.id`)
)

const upsertCaughtUpText = `INSERT INTO caught_up (subscriber, event) VALUES ($1, $2) ON CONFLICT (subscriber) DO UPDATE SET event = excluded.event`

// Listen returns since when a subscriber of the module listens to a topic: now, when that is heard of for the first time.
func (c *catchUpStore) Listen(ctx context.Context, subscriber, topic string) (since time.Time, err error) {
	var micros int64
	err = c.db.Write(writeflag.Upkeep.Set(ctx), func(ctx context.Context, q statements) error {
		return q[insertListening].QueryRowContext(ctx, subscriber, topic, time.Now().UnixMicro()).Scan(&micros)
	})
	if err != nil {
		return time.Time{}, fmt.Errorf("record since when %s listens to %s: %w", subscriber, topic, err)
	}
	return fromMicros(micros), nil
}

// Rejoin is Listen for an outlet, which may have been taken out and put back. If it lacks an event of the topic that is older than absence,
// it listens from now on, and missed is the time of the first event that it does not get.
func (c *catchUpStore) Rejoin(ctx context.Context, subscriber, topic string, absence time.Duration) (since, missed time.Time, err error) {
	if since, err = c.Listen(ctx, subscriber, topic); err != nil {
		return since, missed, err
	}
	err = c.db.exec(writeflag.Upkeep.Set(ctx), insertCaughtUp, outletRowName(subscriber, topic), minIDAt(since))
	if err != nil {
		return time.Time{}, time.Time{}, fmt.Errorf("record that %s subscribes to %s: %w", subscriber, topic, err)
	}
	first, err := read(ctx, c.db, func(ctx context.Context, q statements) ([]events.Event, error) {
		p, err := c.readProgress(ctx, q, subscriber, topic)
		if err != nil {
			return nil, err
		}
		missing, err := queryAll(ctx, q[selectMissingEvents], scanMissingEvent, max(p.upTo, minIDAt(since)), commaDelimited(topic), commaDelimited(subscriber), 1)
		if err != nil || len(missing) == 0 || missing[0].id >= minIDAt(c.db.now().Add(-absence)) {
			return nil, err
		}
		return queryAll(ctx, q[selectEvents], scanEvent, jsonArray([]string{missing[0].id}))
	})
	if err == nil && len(first) > 0 {
		since, missed = fromMicros(c.db.now().UnixMicro()), first[0].Time
		err = c.db.exec(writeflag.Upkeep.Set(ctx), updateListening, subscriber, topic, since.UnixMicro())
	}
	if err != nil {
		return time.Time{}, time.Time{}, fmt.Errorf("find out for how long %s has missed %s: %w", subscriber, topic, err)
	}
	return since, missed, nil
}

// maxCommitDelay is how long after its time an event of another node may still come into a shared log: its transaction was long, or the clocks
// of the two nodes differ.
const maxCommitDelay = time.Minute

// catchUpProgress says up to which event a subscriber has everything, and up to which one that can be said once nothing is found after it.
type catchUpProgress struct {
	upTo, newest string
	// rowNames name the rows of caught_up. Rejoin gives an outlet one for each topic, because a replica that lacks a topic must not move its note.
	rowNames []string
	isOutlet bool
}

// outletRowName names the row of caught_up for one topic of an outlet.
func outletRowName(subscriber, topic string) string { return subscriber + "," + topic }

func (c *catchUpStore) readProgress(ctx context.Context, q statements, subscriber string, topics ...string) (p catchUpProgress, err error) {
	names := []string{subscriber}
	for _, topic := range topics {
		names = append(names, outletRowName(subscriber, topic))
	}
	type progressRow struct{ name, event string }
	rows, err := queryAll(ctx, q[selectCaughtUp], func(r row, n *progressRow) error { return r.Scan(&n.name, &n.event) }, jsonArray(names))
	if err != nil {
		return p, err
	}
	if p.isOutlet = slices.ContainsFunc(rows, func(n progressRow) bool { return n.name != subscriber }); p.isOutlet {
		rows = slices.DeleteFunc(rows, func(n progressRow) bool { return n.name == subscriber })
	} else if len(rows) == 0 {
		rows = []progressRow{{name: subscriber}}
	}
	p.upTo = rows[0].event
	for _, n := range rows {
		p.upTo, p.rowNames = min(p.upTo, n.event), append(p.rowNames, n.name)
	}
	if err := q[selectLastEvent].QueryRowContext(ctx).Scan(&p.newest); err != nil {
		return p, err
	}
	if c.db.shared {
		p.newest = max(p.upTo, min(p.newest, minIDAt(c.db.now().Add(-maxCommitDelay))))
	}
	return p, nil
}

// save notes that nothing is lacking up to the newest event.
func (p catchUpProgress) save(ctx context.Context, q statements) error {
	for _, name := range p.rowNames {
		if err := q.exec(ctx, upsertCaughtUp, name, p.newest); err != nil {
			return err
		}
	}
	return nil
}

// missingEvent is an event without a delivery for a subscriber.
type missingEvent struct{ id, key, topic string }

func scanMissingEvent(r row, e *missingEvent) error { return r.Scan(&e.id, &e.key, &e.topic) }

// Lacks reports whether there are events of the topics without a delivery for a subscriber, because the release that announced them
// did not know it. It reads what was announced since it found none last.
func (c *catchUpStore) Lacks(ctx context.Context, subscriber string, topics []string) (lacks bool, err error) {
	var p catchUpProgress
	lacks, err = read(ctx, c.db, func(ctx context.Context, q statements) (_ bool, err error) {
		if p, err = c.readProgress(ctx, q, subscriber, topics...); err != nil {
			return false, err
		}
		missing, err := queryAll(ctx, q[selectMissingEvents], scanMissingEvent, p.upTo, commaDelimited(topics...), commaDelimited(subscriber), 1)
		return len(missing) > 0, err
	})
	if err == nil && !lacks && p.upTo != p.newest {
		err = c.db.Write(writeflag.Upkeep.Set(ctx), p.save)
	}
	return lacks, wrapError(err, "check whether %s has missed events", subscriber)
}

// CatchUp makes the deliveries that Lacks has found missing, of events since the time for their topic, and returns how many. The
// subscriber's open deliveries of later events get new ids behind them, so that all are in the order of their events. It is one
// transaction. Nothing of the subscriber may be in flight, except in a shared log: what is in flight there may be delivered again.
func (c *catchUpStore) CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (n int, err error) {
	topics, earliestID := make([]string, 0, len(since)), ""
	for topic, from := range since {
		if topics = append(topics, topic); earliestID == "" || minIDAt(from) < earliestID {
			earliestID = minIDAt(from)
		}
	}
	c.deliveries.retentionMu.Lock()
	defer c.deliveries.retentionMu.Unlock()
	var oldest string
	var p catchUpProgress
	err = c.db.Write(ctx, func(ctx context.Context, q statements) (err error) {
		n = 0
		if p, err = c.readProgress(ctx, q, subscriber, topics...); err != nil {
			return err
		}
		missing, err := queryAll(ctx, q[selectMissingEvents], scanMissingEvent, max(p.upTo, earliestID), commaDelimited(topics...), commaDelimited(subscriber), math.MaxInt64)
		if err != nil {
			return err
		}
		missing = slices.DeleteFunc(missing, func(e missingEvent) bool { return e.id < minIDAt(since[e.topic]) })
		if n = len(missing); n > 0 {
			oldest = missing[0].id
			if err := errors.Join(c.addMissingDeliveries(ctx, q, subscriber, missing), c.deliveries.incrementRevision(ctx, q)); err != nil {
				return err
			}
		}
		return p.save(ctx, q)
	})
	if err != nil {
		return 0, fmt.Errorf("create the deliveries that %s has missed: %w", subscriber, err)
	}
	if c.db.shared && p.isOutlet && n > 0 { // other subscribers have not waited for the replicas that lacked them
		err = c.restoreOrder(ctx, subscriber, oldest)
	}
	return n, wrapError(err, "put the deliveries of %s in order", subscriber)
}

// maxReorderAttempts is how often restoreOrder asks for its lock, a second apart.
const maxReorderAttempts = 60

// restoreOrder moves deliveries behind those of earlier events of their keys, from one event on. In a shared log, what is announced during a
// catch-up gets its id before some that the catch-up gives. Announcements wait for this one statement, or the same could happen again. They
// also wait while it waits for its lock, so it soon gives up and comes back.
func (c *catchUpStore) restoreOrder(ctx context.Context, subscriber, from string) error {
	for try := 1; ; try++ {
		err := c.db.Write(storage.Freeing(ctx), func(ctx context.Context, q statements) error { // to see all that commits before the lock
			for _, lock := range []*statement{setLockTimeout, lockDeliveries} {
				if err := q.exec(ctx, lock); err != nil {
					return err
				}
			}
			if err := q.exec(ctx, reorderDeliveries, subscriber, from); err != nil {
				return err
			}
			return c.deliveries.incrementRevision(ctx, q)
		})
		if err == nil || try == maxReorderAttempts || wake.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}

// addMissingDeliveries gives each event a delivery, and open ones of later events their place behind it.
func (c *catchUpStore) addMissingDeliveries(ctx context.Context, q statements, subscriber string, missing []missingEvent) error {
	open, err := queryAll(ctx, q[selectOpenAfter], scanDeliveryAndEventID, subscriber, missing[0].id)
	if err != nil {
		return err
	}
	for _, e := range missing {
		for len(open) > 0 && open[0].EventID < e.id {
			if err := c.deliveries.moveToEnd(ctx, q, open[0].ID); err != nil {
				return err
			}
			open = open[1:]
		}
		if err := c.deliveries.add(ctx, q, &events.Delivery{EventID: e.id, Subscriber: subscriber, Key: e.key}); err != nil {
			return err
		}
		if err := q.exec(ctx, updateSubscribers, subscriber, e.id); err != nil {
			return err
		}
	}
	for _, d := range open {
		if err := c.deliveries.moveToEnd(ctx, q, d.ID); err != nil {
			return err
		}
	}
	return nil
}

func scanDeliveryAndEventID(r row, d *events.Delivery) error { return r.Scan(&d.ID, &d.EventID) }

// commaDelimited puts names between commas, as statements look for one among several.
func commaDelimited(names ...string) string { return "," + strings.Join(names, ",") + "," }
