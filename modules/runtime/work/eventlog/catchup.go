package eventlog

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"holon/modules/runtime/db/write"
	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

// catchUpStore gives a newly added subscriber the events that it has missed. A subscriber misses an event if the publishing node still
// ran an older release, which did not have that subscriber.
type catchUpStore struct {
	db         *database
	deliveries *deliveryWriter
}

var (
	insertListening = logSQL.addForBothEngines(`INSERT INTO {listening} (subscriber, topic, since) VALUES ($1, $2, $3)
		ON CONFLICT (subscriber, topic) DO UPDATE SET since = listening.since RETURNING since`)
	updateListening = logSQL.addForBothEngines(`UPDATE {listening} SET since = $3 WHERE subscriber = $1 AND topic = $2`)
	selectCaughtUp  = logSQL.addPerEngine(
		`SELECT subscriber, event FROM {caught_up} WHERE subscriber IN (SELECT value FROM json_each($1))`,
		`SELECT subscriber, event FROM {caught_up} WHERE subscriber IN (SELECT value FROM json_array_elements_text($1::json) AS value)`)
	insertCaughtUp = logSQL.addForBothEngines(`INSERT INTO {caught_up} (subscriber, event) VALUES ($1, $2) ON CONFLICT DO NOTHING`)
	upsertCaughtUp = logSQL.addForBothEngines(upsertCaughtUpText)
	// selectMissingEvents selects the events that were published without a delivery for the subscriber $4. It searches the topics $3,
	// and the ids above $1 up to $2. $3 and $4 have the form ",a,b,".
	selectMissingEvents = logSQL.addPerEngine(
		`SELECT id, key, topic, subscribers FROM {events} WHERE id > $1 AND id <= $2 AND instr($3, ',' || topic || ',') AND
			NOT instr(',' || subscribers || ',', $4) ORDER BY id LIMIT $5`,
		`SELECT id, key, topic, subscribers FROM {events} WHERE id > $1 AND id <= $2 AND 0 < strpos($3, ',' || topic || ',') AND
			0 = strpos(',' || subscribers || ',', $4) ORDER BY id LIMIT $5`)
	selectOpenAfter = logSQL.addForBothEngines(`SELECT id, event, key FROM {deliveries} WHERE subscriber = $1 AND event > $2 AND replay = '' AND parked = 0 ORDER BY event`)

	// updateSubscribers adds the subscriber $1 to an event, unless another node has done so since the search.
	updateSubscribers = logSQL.addForBothEngines(`UPDATE {events} SET subscribers = CASE subscribers WHEN '' THEN $1 ELSE subscribers || ',' || $1 END
		WHERE id = $2 AND replace(',' || subscribers || ',', ',' || $1 || ',', '') = ',' || subscribers || ','`)
	setLockTimeout = logSQL.addForPostgres(`SET LOCAL lock_timeout = '250ms'`)
	lockDeliveries = logSQL.addForPostgres(`LOCK TABLE {deliveries} IN SHARE ROW EXCLUSIVE MODE`)
	// reorderDeliveries assigns new ids to a subscriber's unfinished deliveries, so that the deliveries of each key are in the order
	// of their events. For each key, it renumbers the first delivery that is out of order and all later deliveries.
	reorderDeliveries = logSQL.addForPostgres(`WITH open AS (
			SELECT id, key, event, id < max(id) OVER (PARTITION BY key ORDER BY event) AS early FROM {deliveries}
			WHERE subscriber = $1 AND event >= $2 AND replay = '' AND parked = 0
		), marked AS (
			SELECT id, event, bool_or(early) OVER (PARTITION BY key ORDER BY event) AS moves FROM open
		), moved AS (
			SELECT id, nextval('{delivery_ids}') AS next FROM (SELECT id FROM marked WHERE moves ORDER BY event) AS in_order
		) UPDATE {deliveries} AS d SET id = moved.next FROM moved WHERE d.id = moved.id`)
)

// upsertCaughtUpText sets a row of the table caught_up, which serves as a key-value store. The table holds three kinds of progress:
//   - how far the log was searched for the events that each subscriber has missed
//   - how far each partition of a broker was read
//   - on SQLite, how far the log was checked for events that a restore has lost
const upsertCaughtUpText = `INSERT INTO {caught_up} (subscriber, event) VALUES ($1, $2) ON CONFLICT (subscriber) DO UPDATE SET event = excluded.event`

// RecordSubscription returns the time at which a subscription to a topic has started. The first call stores and returns the current time.
func (c *catchUpStore) RecordSubscription(ctx context.Context, subscriber, topic string) (since time.Time, err error) {
	var micros int64
	err = c.db.Write(writeflag.Upkeep.Set(ctx), func(ctx context.Context, q preparedStatements) error {
		return q[insertListening].QueryRowContext(ctx, subscriber, topic, time.Now().UnixMicro()).Scan(&micros)
	})
	if err != nil {
		return time.Time{}, fmt.Errorf("record since when %s listens to %s: %w", subscriber, topic, err)
	}
	return fromUnixMicros(micros), nil
}

// Rejoin returns the time from which a subscriber that forwards to a broker or webhook gets a topic's events. If the subscriber has
// missed an event older than maxAbsence, it starts again from now. [Log.Rejoin] has the details.
func (c *catchUpStore) Rejoin(ctx context.Context, subscriber, topic string, maxAbsence time.Duration) (since, missed time.Time, err error) {
	if since, err = c.RecordSubscription(ctx, subscriber, topic); err != nil {
		return since, missed, err
	}
	err = c.db.exec(writeflag.Upkeep.Set(ctx), insertCaughtUp, topicProgressKey(subscriber, topic), minEventIDAt(since))
	if err != nil {
		return time.Time{}, time.Time{}, fmt.Errorf("record that %s subscribes to %s: %w", subscriber, topic, err)
	}
	var first []model.Event
	id, err := c.firstMissedID(ctx, subscriber, topic, since)
	if err == nil && id != "" && id < minEventIDAt(c.db.now().Add(-maxAbsence)) {
		first, err = queryRowsReadOnly(ctx, c.db, selectEvents, scanEvent, jsonArray([]string{id}))
	}
	if err == nil && len(first) > 0 {
		since, missed = fromUnixMicros(c.db.now().UnixMicro()), first[0].Time
		err = c.db.exec(writeflag.Upkeep.Set(ctx), updateListening, subscriber, topic, since.UnixMicro())
	}
	if err != nil {
		return time.Time{}, time.Time{}, fmt.Errorf("find out for how long %s has missed %s: %w", subscriber, topic, err)
	}
	return since, missed, nil
}

// firstMissedID returns the oldest event of a topic, from the time since on, that has no delivery for a subscriber. It returns "" for none.
func (c *catchUpStore) firstMissedID(ctx context.Context, subscriber, topic string, since time.Time) (id string, err error) {
	p, err := c.readSearchProgress(ctx, subscriber, topic)
	if err != nil {
		return "", err
	}
	err = forEachRange(ctx, c.db, selectEventRangeEnd, rowsPerRange, max(p.upTo, minEventIDAt(since)), func(r idRange) (bool, error) {
		missed, err := c.selectMissed(ctx, subscriber, []string{topic}, r, 1)
		if len(missed) > 0 {
			id = missed[0].id
		}
		return id == "", err
	})
	return id, err
}

// maxCommitDelay is how late another node's event may appear in a log on PostgreSQL, counted from the timestamp in its id. The causes
// are long transactions and differences between the nodes' clocks.
const maxCommitDelay = time.Minute

// missedEventSearchProgress records how far the log has been searched for events that a subscriber has missed. upTo is the last event id that is
// known to need no further search. newest becomes the next upTo, if the current search finds no missed event.
type missedEventSearchProgress struct {
	upTo, newest string
	// rowNames are the keys of the rows in the table caught_up that store this progress. A subscriber that forwards to a broker or
	// webhook (isOutlet) has one row per topic. This keeps a node with an older release from advancing the progress of a topic that it
	// lacks. Other subscribers have one row, and on PostgreSQL one per topic besides.
	rowNames []string
	isOutlet bool
}

// topicProgressKey returns the key in the table caught_up for one topic of an outlet, a subscriber that forwards events to a broker or
// webhook.
func topicProgressKey(subscriber, topic string) string { return subscriber + "," + topic }

// subscriptionProgressKey is topicProgressKey for a subscriber that is no outlet. It differs, because all releases recognize an outlet
// by its keys.
func subscriptionProgressKey(subscriber, topic string) string { return subscriber + " " + topic }

// maxTopicAbsence is for how long only replicas that lack one of a subscriber's topics may run, as while a canary restarts. The subscriber
// does not get that topic's earlier events, which a team may have left out on purpose.
const maxTopicAbsence = 15 * time.Minute

// readSearchProgress reads how far the log has been searched for events that a subscriber has missed. If the subscriber has a
// separate position for each topic, the lowest position counts.
func (c *catchUpStore) readSearchProgress(ctx context.Context, subscriber string, topics ...string) (p missedEventSearchProgress, err error) {
	names := []string{subscriber}
	for _, topic := range topics {
		names = append(names, topicProgressKey(subscriber, topic), subscriptionProgressKey(subscriber, topic))
	}
	type progressRow struct{ name, event string }
	rows, err := queryRowsReadOnly(ctx, c.db, selectCaughtUp, func(r rowScanner, n *progressRow) error { return r.Scan(&n.name, &n.event) }, jsonArray(names))
	if err != nil {
		return p, err
	}
	saved := make(map[string]string, len(rows))
	for _, row := range rows {
		saved[row.name] = row.event
	}
	if p = outletProgress(saved, subscriber, topics); !p.isOutlet {
		if p, err = c.subscriptionProgress(ctx, saved, subscriber, topics); err != nil {
			return p, err
		}
	}
	if p.newest, err = queryValueReadOnly[string](ctx, c.db, selectLastEvent); err != nil {
		return p, err
	}
	if c.db.onPostgres {
		p.newest = max(p.upTo, min(p.newest, minEventIDAt(c.db.now().Add(-maxCommitDelay))))
	}
	return p, nil
}

// outletProgress returns the lowest position that is saved for the topics of an outlet. isOutlet is false if there is none.
func outletProgress(saved map[string]string, subscriber string, topics []string) missedEventSearchProgress {
	p := missedEventSearchProgress{upTo: aboveAllIDs}
	for _, topic := range topics {
		name := topicProgressKey(subscriber, topic)
		if upTo, ok := saved[name]; ok {
			p.isOutlet = true
			p.upTo = min(p.upTo, upTo)
			p.rowNames = append(p.rowNames, name)
		}
	}
	return p
}

// subscriptionProgress is outletProgress for the other subscribers. It saves the position of a new topic at once, because an older replica
// advances the subscriber's own row.
func (c *catchUpStore) subscriptionProgress(ctx context.Context, saved map[string]string, subscriber string, topics []string) (missedEventSearchProgress, error) {
	p := missedEventSearchProgress{upTo: saved[subscriber], rowNames: []string{subscriber}}
	if !c.db.onPostgres {
		return p, nil
	}
	earliest := minEventIDAt(c.db.now().Add(-maxTopicAbsence))
	for _, topic := range topics {
		name := subscriptionProgressKey(subscriber, topic)
		p.rowNames = append(p.rowNames, name)
		if upTo, ok := saved[name]; ok {
			p.upTo = min(p.upTo, max(upTo, earliest))
		} else if saved[subscriber] != "" {
			if err := c.db.exec(writeflag.Upkeep.Set(ctx), insertCaughtUp, name, saved[subscriber]); err != nil {
				return p, err
			}
		}
	}
	return p, nil
}

// save records that the search for a subscriber's missed events is complete up to an event id.
func (p missedEventSearchProgress) save(ctx context.Context, q preparedStatements, upTo string) error {
	for _, name := range p.rowNames {
		if err := q.exec(ctx, upsertCaughtUp, name, upTo); err != nil {
			return err
		}
	}
	return nil
}

// missedEvent is an event for which a subscriber has never had a delivery.
type missedEvent struct{ id, key, topic, subscribers string }

func scanMissedEvent(r rowScanner, e *missedEvent) error {
	return r.Scan(&e.id, &e.key, &e.topic, &e.subscribers)
}

// wentToOtherName reports whether an event had a delivery for the subscriber's handler, under a name that it has or may have in
// another release.
func (c *catchUpStore) wentToOtherName(subscriber string, e missedEvent) bool {
	names, _ := c.db.history.OtherNames(subscriber, e.topic)
	names = slices.Concat(names, c.db.history.Substitutes(subscriber, e.topic))
	return slices.ContainsFunc(strings.Split(e.subscribers, ","), func(name string) bool { return slices.Contains(names, name) })
}

// selectMissed returns up to limit events in a range that have no delivery for a subscriber.
func (c *catchUpStore) selectMissed(ctx context.Context, subscriber string, topics []string, r idRange, limit int) ([]missedEvent, error) {
	return queryRowsReadOnly(ctx, c.db, selectMissingEvents, scanMissedEvent, r.after, r.upTo, joinAndEncloseInCommas(topics...), joinAndEncloseInCommas(subscriber), limit)
}

// HasMissingDeliveries reports whether a subscriber may have missed events of the topics. That happens when the publishing node ran an
// older release without that subscriber. HasMissingDeliveries reads only the events that no earlier search has read.
//
// It does not search a long log for a new subscriber, and reports true instead. CatchUp knows when the subscription began, and starts there.
func (c *catchUpStore) HasMissingDeliveries(ctx context.Context, subscriber string, topics []string) (lacks bool, err error) {
	p, err := c.readSearchProgress(ctx, subscriber, topics...)
	if err == nil {
		err = forEachRange(ctx, c.db, selectEventRangeEnd, rowsPerRange, p.upTo, func(r idRange) (bool, error) {
			missed, err := c.selectMissed(ctx, subscriber, topics, r, 1)
			lacks = len(missed) > 0 || p.upTo == "" && !r.isLast()
			if searched := min(r.upTo, p.newest); err == nil && !lacks && searched > r.after {
				err = c.db.Write(writeflag.Upkeep.Set(ctx), func(ctx context.Context, q preparedStatements) error { return p.save(ctx, q, searched) })
			}
			return !lacks, err
		})
	}
	return lacks && err == nil, wrapError(err, "check whether %s has missed events", subscriber)
}

// findMissed returns the events above the id after that a subscriber wants, and for which it has had no delivery. since is as for CatchUp.
func (c *catchUpStore) findMissed(ctx context.Context, subscriber string, since map[string]time.Time, after string) (missed []missedEvent, err error) {
	earliestID := aboveAllIDs
	for _, from := range since {
		earliestID = min(earliestID, minEventIDAt(from))
	}
	topics := slices.Collect(maps.Keys(since))
	err = forEachRange(ctx, c.db, selectEventRangeEnd, rowsPerRange, max(after, earliestID), func(r idRange) (bool, error) {
		found, err := c.selectMissed(ctx, subscriber, topics, r, math.MaxInt64)
		missed = append(missed, slices.DeleteFunc(found, func(e missedEvent) bool {
			return e.id < minEventIDAt(since[e.topic]) || c.wentToOtherName(subscriber, e)
		})...)
		return true, err
	})
	return missed, err
}

// CatchUp creates deliveries for the events that a subscriber has missed, and returns their number. since maps each topic to the time
// from which the subscriber wants its events. The subscriber's unfinished deliveries of later events with the same keys get new
// ids, so that each key's deliveries are in the order of their events. One transaction makes all these changes.
//
// On SQLite, none of the subscriber's deliveries may be in flight meanwhile. On PostgreSQL they may, and can then be delivered again.
func (c *catchUpStore) CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (created int, err error) {
	c.deliveries.retentionMu.Lock()
	defer c.deliveries.retentionMu.Unlock()
	var missed []missedEvent
	p, err := c.readSearchProgress(ctx, subscriber, slices.Collect(maps.Keys(since))...)
	if err == nil {
		missed, err = c.findMissed(ctx, subscriber, since, p.upTo)
	}
	if c.db.onPostgres {
		// This selects READ COMMITTED. The transaction may be long, and at SERIALIZABLE it would be stopped for the sake of the others.
		ctx = write.MarkFreeing(ctx)
	}
	if err == nil {
		err = c.db.Write(ctx, func(ctx context.Context, q preparedStatements) (err error) {
			if created, err = c.addMissingDeliveries(ctx, q, subscriber, missed); err != nil {
				return err
			}
			return p.save(ctx, q, p.newest)
		})
	}
	if err != nil {
		return 0, fmt.Errorf("create the deliveries that %s has missed: %w", subscriber, err)
	}
	// Reorder the deliveries only for a subscriber that forwards to a broker or webhook. Other subscribers start to receive events
	// before all nodes have been upgraded, so they may already have received later events.
	if c.db.onPostgres && p.isOutlet && created > 0 {
		err = c.restoreDeliveryOrder(ctx, subscriber, missed[0].id)
	}
	return created, wrapError(err, "put the deliveries of %s in order", subscriber)
}

// maxReorderAttempts is how often restoreDeliveryOrder tries to lock the table of deliveries, with a pause of one second between attempts.
const maxReorderAttempts = 60

// restoreDeliveryOrder renumbers a subscriber's deliveries, so that each key's events are delivered in order. It begins at the event
// fromEventID.
//
// PostgreSQL needs this after deliveries were added for missed events. An event that another node publishes meanwhile can get a lower
// delivery id than those older events.
//
// The table is locked, so that no event is published during the renumbering. Waiting for the lock blocks publishers too, so each
// attempt has a short lock timeout.
func (c *catchUpStore) restoreDeliveryOrder(ctx context.Context, subscriber, fromEventID string) error {
	for try := 1; ; try++ {
		// This write frees no disk space. write.MarkFreeing is used because it also selects READ COMMITTED, so that the update sees every
		// commit that precedes the lock. It also allows the write on a full disk.
		err := c.db.Write(write.MarkFreeing(ctx), func(ctx context.Context, q preparedStatements) error {
			for _, lock := range []*perEngineSQL{setLockTimeout, lockDeliveries} {
				if err := q.exec(ctx, lock); err != nil {
					return err
				}
			}
			if err := q.exec(ctx, reorderDeliveries, subscriber, fromEventID); err != nil {
				return err
			}
			return c.deliveries.incrementChangeCounter(ctx, q)
		})
		if err == nil || try == maxReorderAttempts || wake.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}

// addMissingDeliveries creates a delivery for each event that a subscriber has missed and still lacks, and returns their number. To keep the
// order of each key, it gives higher ids to the subscriber's unfinished deliveries of later events with those keys.
func (c *catchUpStore) addMissingDeliveries(ctx context.Context, q preparedStatements, subscriber string, missed []missedEvent) (int, error) {
	var missing []missedEvent
	firstOfKey := make(map[string]string)
	for _, e := range missed {
		changed, err := q.execRowsAffected(ctx, updateSubscribers, subscriber, e.id)
		if err != nil {
			return 0, err
		}
		if changed > 0 {
			missing = append(missing, e)
			firstOfKey[e.key] = cmp.Or(firstOfKey[e.key], e.id)
		}
	}
	if len(missing) == 0 {
		return 0, nil
	}
	open, err := queryAll(ctx, q[selectOpenAfter], scanDeliveryPosition, subscriber, missing[0].id)
	if err != nil {
		return 0, err
	}
	open = slices.DeleteFunc(open, func(d model.Delivery) bool { return d.EventID < cmp.Or(firstOfKey[d.Key], aboveAllIDs) })
	if len(open) > 0 { // new deliveries alone need no reload of the relays, which would also end their pauses
		if err := c.deliveries.incrementChangeCounter(ctx, q); err != nil {
			return 0, err
		}
	}
	for _, e := range missing {
		for len(open) > 0 && open[0].EventID < e.id {
			if err := c.deliveries.moveToEndOfQueue(ctx, q, open[0].ID); err != nil {
				return 0, err
			}
			open = open[1:]
		}
		if err := c.deliveries.add(ctx, q, &model.Delivery{EventID: e.id, Subscriber: subscriber, Key: e.key}); err != nil {
			return 0, err
		}
	}
	for _, d := range open {
		if err := c.deliveries.moveToEndOfQueue(ctx, q, d.ID); err != nil {
			return 0, err
		}
	}
	return len(missing), nil
}

func scanDeliveryPosition(r rowScanner, d *model.Delivery) error {
	return r.Scan(&d.ID, &d.EventID, &d.Key)
}

// joinAndEncloseInCommas joins names with commas, and adds a comma at each end. A statement can then search for a whole name as a substring.
func joinAndEncloseInCommas(names ...string) string { return "," + strings.Join(names, ",") + "," }
