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
	selectLacking = logSQL.perEngine(
		`SELECT id, key, topic FROM events WHERE id > $1 AND instr($2, ',' || topic || ',') AND
			NOT instr(',' || subscribers || ',', $3) ORDER BY id LIMIT $4`,
		`SELECT id, key, topic FROM events WHERE id > $1 AND 0 < strpos($2, ',' || topic || ',') AND
			0 = strpos(',' || subscribers || ',', $3) ORDER BY id LIMIT $4`)
	selectOpenAfter = logSQL.both(`SELECT id, event FROM deliveries WHERE subscriber = $1 AND event > $2 AND replay = '' AND parked = 0 ORDER BY event`)

	updateSubscribers = logSQL.both(`UPDATE events SET subscribers = CASE subscribers WHEN '' THEN $1 ELSE subscribers || ',' || $1 END WHERE id = $2`)
	limitLockWait     = logSQL.postgres(`SET LOCAL lock_timeout = '250ms'`)
	lockDeliveries    = logSQL.postgres(`LOCK TABLE deliveries IN SHARE ROW EXCLUSIVE MODE`)
	// updateOrder gives new ids to the deliveries of each key, from the first that has a lower id than one of an earlier event.
	updateOrder = logSQL.postgres(`WITH open AS (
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
func (l *catchUpStore) Listen(ctx context.Context, subscriber, topic string) (since time.Time, err error) {
	var us int64
	err = l.db.Write(writeflag.Upkeep.Set(ctx), func(ctx context.Context, q statements) error {
		return q[insertListening].QueryRowContext(ctx, subscriber, topic, time.Now().UnixMicro()).Scan(&us)
	})
	if err != nil {
		return time.Time{}, fmt.Errorf("note since when %s listens to %s: %w", subscriber, topic, err)
	}
	return fromMicros(us), nil
}

// Rejoin is Listen for an outlet, which may have been taken out and put back. If it lacks an event of the topic that is older than absence,
// it listens from now on, and missed is the time of the first event that it does not get.
func (l *catchUpStore) Rejoin(ctx context.Context, subscriber, topic string, absence time.Duration) (since, missed time.Time, err error) {
	if since, err = l.Listen(ctx, subscriber, topic); err != nil {
		return since, missed, err
	}
	err = l.db.exec(writeflag.Upkeep.Set(ctx), insertCaughtUp, noteOf(subscriber, topic), bound(since))
	if err != nil {
		return time.Time{}, time.Time{}, fmt.Errorf("note that %s gets %s: %w", subscriber, topic, err)
	}
	first, err := read(ctx, l.db, func(ctx context.Context, q statements) ([]events.Event, error) {
		p, err := l.progressOf(ctx, q, subscriber, topic)
		if err != nil {
			return nil, err
		}
		some, err := all(ctx, q[selectLacking], scanLacked, max(p.upTo, bound(since)), between(topic), between(subscriber), 1)
		if err != nil || len(some) == 0 || some[0].id >= bound(l.db.now().Add(-absence)) {
			return nil, err
		}
		return all(ctx, q[selectEvents], scanEvent, list([]string{some[0].id}))
	})
	if err == nil && len(first) > 0 {
		since, missed = fromMicros(l.db.now().UnixMicro()), first[0].Time
		err = l.db.exec(writeflag.Upkeep.Set(ctx), updateListening, subscriber, topic, since.UnixMicro())
	}
	if err != nil {
		return time.Time{}, time.Time{}, fmt.Errorf("find out for how long %s has missed %s: %w", subscriber, topic, err)
	}
	return since, missed, nil
}

// lateEvents is how long after its time an event of another node may still come into a shared log: its transaction was long, or the clocks
// of the two nodes differ.
const lateEvents = time.Minute

// progress says up to which event a subscriber has everything, and up to which one that can be said once nothing is found after it.
type progress struct {
	upTo, newest string
	// notes name the rows of caught_up. Rejoin gives an outlet one for each topic, because a replica that lacks a topic must not move its note.
	notes  []string
	outlet bool
}

// noteOf names the row of caught_up for one topic of an outlet.
func noteOf(subscriber, topic string) string { return subscriber + "," + topic }

func (l *catchUpStore) progressOf(ctx context.Context, q statements, subscriber string, topics ...string) (p progress, err error) {
	names := []string{subscriber}
	for _, topic := range topics {
		names = append(names, noteOf(subscriber, topic))
	}
	type note struct{ name, event string }
	notes, err := all(ctx, q[selectCaughtUp], func(r row, n *note) error { return r.Scan(&n.name, &n.event) }, list(names))
	if err != nil {
		return p, err
	}
	if p.outlet = slices.ContainsFunc(notes, func(n note) bool { return n.name != subscriber }); p.outlet {
		notes = slices.DeleteFunc(notes, func(n note) bool { return n.name == subscriber })
	} else if len(notes) == 0 {
		notes = []note{{name: subscriber}}
	}
	p.upTo = notes[0].event
	for _, n := range notes {
		p.upTo, p.notes = min(p.upTo, n.event), append(p.notes, n.name)
	}
	if err := q[selectLastEvent].QueryRowContext(ctx).Scan(&p.newest); err != nil {
		return p, err
	}
	if l.db.shared {
		p.newest = max(p.upTo, min(p.newest, bound(l.db.now().Add(-lateEvents))))
	}
	return p, nil
}

// advance notes that nothing is lacking up to the newest event.
func (p progress) advance(ctx context.Context, q statements) error {
	for _, name := range p.notes {
		if err := q.exec(ctx, upsertCaughtUp, name, p.newest); err != nil {
			return err
		}
	}
	return nil
}

// lacked is an event without a delivery for a subscriber.
type lacked struct{ id, key, topic string }

func scanLacked(r row, e *lacked) error { return r.Scan(&e.id, &e.key, &e.topic) }

// Lacks reports whether there are events of the topics without a delivery for a subscriber, because the release that announced them
// did not know it. It reads what was announced since it found none last.
func (l *catchUpStore) Lacks(ctx context.Context, subscriber string, topics []string) (lacks bool, err error) {
	var p progress
	lacks, err = read(ctx, l.db, func(ctx context.Context, q statements) (_ bool, err error) {
		if p, err = l.progressOf(ctx, q, subscriber, topics...); err != nil {
			return false, err
		}
		some, err := all(ctx, q[selectLacking], scanLacked, p.upTo, between(topics...), between(subscriber), 1)
		return len(some) > 0, err
	})
	if err == nil && !lacks && p.upTo != p.newest {
		err = l.db.Write(writeflag.Upkeep.Set(ctx), p.advance)
	}
	return lacks, wrap(err, "look for events that %s lacks", subscriber)
}

// CatchUp makes the deliveries that Lacks has found missing, of events since the time for their topic, and returns how many. The
// subscriber's open deliveries of later events get new ids behind them, so that all are in the order of their events. It is one
// transaction. Nothing of the subscriber may be in flight, except in a shared log: what is in flight there may be delivered again.
func (l *catchUpStore) CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (n int, err error) {
	topics, first := make([]string, 0, len(since)), ""
	for topic, from := range since {
		if topics = append(topics, topic); first == "" || bound(from) < first {
			first = bound(from)
		}
	}
	l.deliveries.keeping.Lock()
	defer l.deliveries.keeping.Unlock()
	var oldest string
	var p progress
	err = l.db.Write(ctx, func(ctx context.Context, q statements) (err error) {
		n = 0
		if p, err = l.progressOf(ctx, q, subscriber, topics...); err != nil {
			return err
		}
		lacking, err := all(ctx, q[selectLacking], scanLacked, max(p.upTo, first), between(topics...), between(subscriber), math.MaxInt64)
		if err != nil {
			return err
		}
		lacking = slices.DeleteFunc(lacking, func(e lacked) bool { return e.id < bound(since[e.topic]) })
		if n = len(lacking); n > 0 {
			oldest = lacking[0].id
			if err := errors.Join(l.insertLate(ctx, q, subscriber, lacking), l.deliveries.tellChange(ctx, q)); err != nil {
				return err
			}
		}
		return p.advance(ctx, q)
	})
	if err != nil {
		return 0, fmt.Errorf("make the deliveries that %s lacks: %w", subscriber, err)
	}
	if l.db.shared && p.outlet && n > 0 { // other subscribers have not waited for the replicas that lacked them
		err = l.restoreOrder(ctx, subscriber, oldest)
	}
	return n, wrap(err, "put the deliveries of %s in order", subscriber)
}

// orderTries is how often restoreOrder asks for its lock, a second apart.
const orderTries = 60

// restoreOrder moves deliveries behind those of earlier events of their keys, from one event on. In a shared log, what is announced during a
// catch-up gets its id before some that the catch-up gives. Announcements wait for this one statement, or the same could happen again. They
// also wait while it waits for its lock, so it soon gives up and comes back.
func (l *catchUpStore) restoreOrder(ctx context.Context, subscriber, from string) error {
	for try := 1; ; try++ {
		err := l.db.Write(storage.Freeing(ctx), func(ctx context.Context, q statements) error { // to see all that commits before the lock
			for _, lock := range []*statement{limitLockWait, lockDeliveries} {
				if err := q.exec(ctx, lock); err != nil {
					return err
				}
			}
			if err := q.exec(ctx, updateOrder, subscriber, from); err != nil {
				return err
			}
			return l.deliveries.tellChange(ctx, q)
		})
		if err == nil || try == orderTries || wake.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}

// insertLate gives each event a delivery, and open ones of later events their place behind it.
func (l *catchUpStore) insertLate(ctx context.Context, q statements, subscriber string, lacking []lacked) error {
	open, err := all(ctx, q[selectOpenAfter], scanOpenAfter, subscriber, lacking[0].id)
	if err != nil {
		return err
	}
	for _, e := range lacking {
		for len(open) > 0 && open[0].EventID < e.id {
			if err := l.deliveries.moveBehind(ctx, q, open[0].ID); err != nil {
				return err
			}
			open = open[1:]
		}
		if err := l.deliveries.addDelivery(ctx, q, &events.Delivery{EventID: e.id, Subscriber: subscriber, Key: e.key}); err != nil {
			return err
		}
		if err := q.exec(ctx, updateSubscribers, subscriber, e.id); err != nil {
			return err
		}
	}
	for _, d := range open {
		if err := l.deliveries.moveBehind(ctx, q, d.ID); err != nil {
			return err
		}
	}
	return nil
}

func scanOpenAfter(r row, d *events.Delivery) error { return r.Scan(&d.ID, &d.EventID) }

// between puts names between commas, as statements look for one among several.
func between(names ...string) string { return "," + strings.Join(names, ",") + "," }
