package eventlog

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"holon/modules/storage"
	"holon/modules/storage/internal/writeflag"
	"holon/transport/events"
)

// reconcileStore has the queries with which a log and an inbox are compared and corrected after a restore. A module is on both sides: as a
// publisher with its log, and as a subscriber with its inbox.
type reconcileStore struct {
	db         *database
	deliveries *deliveryWriter
	// storeID returns the identity of the database.
	storeID func() string
	// lastEventAtOpen is the id of the last event that the log had when it was opened. It is set only on SQLite.
	lastEventAtOpen string
	// savedCheckpoints maps the name of a checkpoint to the event and the epoch that this node has saved last.
	savedCheckpoints sync.Map
}

var (
	insertResumed = logSQL.both(`INSERT INTO resumed (after) VALUES ($1) ON CONFLICT DO NOTHING`)
	// The table resumed has the id of the log's last event at each start of the module. deleteResumed removes the ids below that of the
	// last expired event. The events that followed them may have expired, and would look like a gap.
	deleteResumed = logSQL.both(`DELETE FROM resumed WHERE after < (SELECT last FROM forgotten)`)
	selectGaps    = logSQL.both(`SELECT after, coalesce((SELECT min(id) FROM events WHERE id > after), '` + aboveAllIDs + `') FROM resumed
		WHERE after >= coalesce((SELECT last FROM forgotten), '') ORDER BY after DESC LIMIT $1`)
	deleteExpiredDrops = logSQL.both(`DELETE FROM dropped WHERE event <= (SELECT last FROM forgotten) AND event NOT IN (SELECT id FROM events)`)
	// selectDelivered takes the subscriber twice: as $2 from commaDelimited, and as $3. On PostgreSQL, NOT IN would scan all
	// deliveries again for each event once they exceed work_mem.
	selectDelivered = logSQL.perEngine(
		`SELECT id, key FROM events WHERE id > $1 AND instr(',' || subscribers || ',', $2)
			AND id NOT IN (SELECT event FROM deliveries WHERE subscriber = $3)
			AND id NOT IN (SELECT event FROM dropped WHERE subscriber = $3) ORDER BY id LIMIT $4`,
		`SELECT id, key FROM events AS e WHERE id > $1 AND 0 < strpos(',' || subscribers || ',', $2)
			AND NOT EXISTS (SELECT FROM deliveries WHERE subscriber = $3 AND key = e.key AND event = e.id)
			AND NOT EXISTS (SELECT FROM dropped WHERE subscriber = $3 AND event = e.id) ORDER BY id LIMIT $4`)
	selectLatestHandled = logSQL.both(`SELECT coalesce((SELECT event FROM inbox WHERE subscriber = $1 AND ` + isNotCorrection + ` ORDER BY event DESC LIMIT 1), '')`)
	selectKeysInGap     = logSQL.both(`SELECT DISTINCT key FROM inbox WHERE event > $1 AND event < $2 AND subscriber = $3 AND key <> '' LIMIT $4`)
	deleteReceiptsInGap = logSQL.perEngine(
		`DELETE FROM inbox WHERE event > $1 AND event < $2 AND subscriber = $3 AND key IN (SELECT value FROM json_each($4))`,
		`DELETE FROM inbox WHERE event > $1 AND event < $2 AND subscriber = $3 AND key IN (SELECT value FROM json_array_elements_text($4::json) AS value)`)
	selectMissed = logSQL.perEngine(
		`SELECT value FROM json_each($1) WHERE value NOT IN (
			SELECT event FROM inbox WHERE event IN (SELECT value FROM json_each($1)) AND subscriber = $2 AND `+isNotCorrection+`)`,
		`SELECT value FROM json_array_elements_text($1::json) AS value WHERE value NOT IN (
			SELECT event FROM inbox WHERE event IN (SELECT value FROM json_array_elements_text($1::json) AS value) AND subscriber = $2 AND `+isNotCorrection+`)`)
)

// isNotCorrection excludes the receipts of corrections. Such a receipt has the id of an event whose effect the subscriber may lack.
const isNotCorrection = `replay NOT LIKE 'as-is-%'`

// maxGaps limits the result of Gaps to the newest gaps.
const maxGaps = 64

// Resume records the last event that the log had at this start, and removes the records of starts and drops that have expired.
func (s *reconcileStore) Resume(ctx context.Context) error {
	if s.db.shared {
		return nil // a shared log has no single start, and uses checkpoints instead
	}
	err := s.db.Write(writeflag.Upkeep.Set(ctx), func(ctx context.Context, q statements) error {
		for _, old := range []*statement{deleteResumed, deleteExpiredDrops} {
			if err := q.exec(ctx, old); err != nil {
				return err
			}
		}
		return q.exec(ctx, insertResumed, s.lastEventAtOpen)
	})
	return wrapError(err, "record the last event of the log at the start")
}

// Gaps returns the ranges of ids between the last event before each start and the first event after it, newest first.
func (s *reconcileStore) Gaps(ctx context.Context) ([]events.Gap, error) {
	gaps, err := readAll(ctx, s.db, selectGaps, func(r row, g *events.Gap) error { return r.Scan(&g.After, &g.Before) }, maxGaps)
	if s.db.shared {
		// The rows of the table resumed were copied from SQLite by db copy. Other nodes may still be adding events to the newest gap, which
		// has no end. The checkpoint covers that range.
		gaps = slices.DeleteFunc(gaps, func(g events.Gap) bool { return g.Before == aboveAllIDs })
	}
	return gaps, wrapError(err, "read the gaps of the event log")
}

// Delivered returns up to limit finished deliveries to a subscriber, of events after an id and since a time, oldest first. It excludes
// dropped deliveries.
func (s *reconcileStore) Delivered(ctx context.Context, subscriber, after string, since time.Time, limit int) ([]events.Delivery, error) {
	done, err := readAll(ctx, s.db, selectDelivered, scanEventIDAndKey, max(after, minIDAt(since)), commaDelimited(subscriber), subscriber, limit)
	return done, wrapError(err, "list the events that were delivered to %s", subscriber)
}

// Again creates new deliveries of the same events, under a replay id. It calls committed after the commit.
func (s *reconcileStore) Again(ctx context.Context, subscriber, replay string, deliveries []events.Delivery, committed func([]events.Delivery)) error {
	s.deliveries.retentionMu.Lock()
	defer s.deliveries.retentionMu.Unlock()
	return wrapError(s.deliveries.addReplays(ctx, subscriber, replay, deliveries, committed), "deliver events to %s again", subscriber)
}

// Store returns the identity of a shared database, or "" on SQLite.
func (s *reconcileStore) Store() string {
	if !s.db.shared {
		return ""
	}
	return s.storeID()
}

// Latest returns the id of the newest event that a subscriber of the module has handled, or "".
func (s *reconcileStore) Latest(ctx context.Context, subscriber string) (string, error) {
	event, err := readValue[string](ctx, s.db, selectLatestHandled, subscriber)
	return event, wrapError(err, "read the last event that %s has handled", subscriber)
}

// Heard returns up to limit keys of the events in the gaps that a subscriber of the module has handled.
func (s *reconcileStore) Heard(ctx context.Context, subscriber string, gaps []events.Gap, limit int) ([]string, error) {
	keys, err := read(ctx, s.db, func(ctx context.Context, q statements) (keys []string, err error) {
		for _, g := range gaps {
			found, err := queryAll(ctx, q[selectKeysInGap], scanValue[string], g.After, g.Before, subscriber, limit-len(keys))
			if keys = append(keys, found...); err != nil || len(keys) == limit {
				return keys, err
			}
		}
		return keys, nil
	})
	return keys, wrapError(err, "list the keys that %s has handled in the gaps of the log", subscriber)
}

// Unhear removes a subscriber's receipts for the events of some keys in the gaps.
func (s *reconcileStore) Unhear(ctx context.Context, subscriber string, gaps []events.Gap, keys []string) error {
	err := s.db.Write(ctx, func(ctx context.Context, q statements) error {
		for _, g := range gaps {
			if err := q.exec(ctx, deleteReceiptsInGap, g.After, g.Before, subscriber, jsonArray(keys)); err != nil {
				return err
			}
		}
		return nil
	})
	return wrapError(err, "remove receipts of %s", subscriber)
}

// Missed returns the ids of the given events that a subscriber of the module has not handled.
func (s *reconcileStore) Missed(ctx context.Context, subscriber string, ids []string) ([]string, error) {
	missed, err := readAll(ctx, s.db, selectMissed, scanValue[string], jsonArray(ids), subscriber)
	return missed, wrapError(err, "list the events that %s has not handled", subscriber)
}

var (
	selectEpoch = logSQL.postgres(`SELECT ` + currentEpoch)
	// SQLite stores its checkpoints in the table caught_up, which every release has. A checkpoint's name contains a space, so it
	// cannot clash with a subscriber's name.
	selectCheckpoint = logSQL.perEngine(
		`SELECT coalesce((SELECT event FROM caught_up WHERE subscriber = $1), '')`,
		`SELECT coalesce((SELECT event FROM holon_checkpoints WHERE name = $1), '')`)
	upsertCheckpoint = logSQL.perEngine(
		upsertCaughtUpText+` WHERE $3 <> '' AND caught_up.event <> excluded.event`,
		`INSERT INTO holon_checkpoints (name, event) SELECT $1::text, $2::text WHERE $3 IN ('', `+currentEpoch+`)
			ON CONFLICT (name) DO UPDATE SET event = excluded.event WHERE $3 <> '' AND holon_checkpoints.event <> excluded.event`)
	// rewindCheckpoint moves the checkpoint $4 back to the subscriber's last receipt before a gap, if the gap has receipts.
	rewindCheckpoint = logSQL.perEngine(
		`UPDATE caught_up
			SET event = coalesce((SELECT event FROM inbox WHERE event <= $1 AND subscriber = $3 AND key <> '' ORDER BY event DESC LIMIT 1), '')
			WHERE subscriber = $4 AND event > $1 AND EXISTS (SELECT 1 FROM inbox WHERE event > $1 AND event < $2 AND subscriber = $3 AND key <> '')`,
		`UPDATE holon_checkpoints
			SET event = coalesce((SELECT event FROM inbox WHERE event <= $1 AND subscriber = $3 AND key <> '' ORDER BY event DESC LIMIT 1), '')
			WHERE name = $4 AND event > $1 AND EXISTS (SELECT 1 FROM inbox WHERE event > $1 AND event < $2 AND subscriber = $3 AND key <> '')`)
	invalidateReceipts = logSQL.perEngine(
		`UPDATE inbox SET replay = $5 || replay WHERE event > $1 AND event < $2 AND subscriber = $3 AND key IN (SELECT value FROM json_each($4))`,
		`UPDATE inbox SET replay = $5 || replay WHERE event > $1 AND event < $2 AND subscriber = $3 AND key IN (SELECT value FROM json_array_elements_text($4::json) AS value)`)
	selectHandled = logSQL.both(`SELECT DISTINCT event FROM inbox WHERE event > $1 AND subscriber = $2 AND key <> '' ORDER BY event LIMIT $3`)
	selectUnknown = logSQL.perEngine(
		`SELECT value FROM json_each($1)
			WHERE value > coalesce((SELECT last FROM forgotten), '') AND NOT EXISTS (SELECT 1 FROM events WHERE id = value)`,
		`SELECT value FROM json_array_elements_text($1::json) AS value
			WHERE value > coalesce((SELECT last FROM forgotten), '') AND NOT EXISTS (SELECT 1 FROM events WHERE id = value)`)
)

// currentEpoch is an expression whose value changes when PostgreSQL restarts or fails over, when the database is replaced by a copy,
// and when the tables are created or loaded again. pg_restore creates the index only after it has loaded all rows, so the expression
// fails for a log that is half loaded.
const currentEpoch = `extract(epoch FROM pg_postmaster_start_time())::text || '/' ||
	(SELECT oid FROM pg_database WHERE datname = current_database()) || '/' || pg_relation_filenode('events_pkey')`

// sqliteOverlap is how far before a checkpoint a comparison begins on SQLite. It can be short, because events are handled there almost
// in the order of their ids.
const sqliteOverlap = 10 * time.Second

// Epoch returns a value that changes whenever the data may have been restored. It is constant on SQLite, whose file cannot be restored
// while it is open.
func (s *reconcileStore) Epoch(ctx context.Context) (string, error) {
	if !s.db.shared {
		return "file", nil
	}
	epoch, err := readValue[string](ctx, s.db, selectEpoch)
	return epoch, wrapError(err, "read the epoch of the database")
}

// Checkpoint returns an id below those of all events that were committed after the checkpoint was set. If there is no such checkpoint,
// the id is below those of all events.
func (s *reconcileStore) Checkpoint(ctx context.Context, name string) (after string, err error) {
	after, err = readValue[string](ctx, s.db, selectCheckpoint, name)
	if err != nil {
		return "", fmt.Errorf("read the checkpoint of %s: %w", name, err)
	}
	var position uuidSequence
	_ = position.continueAfter(after) // a missing checkpoint leaves the time at 0
	if !s.db.shared {
		return minIDAt(time.UnixMilli(position.unixMilli).Add(-sqliteOverlap)), nil
	}
	return minIDAt(time.UnixMilli(position.unixMilli).Add(-maxCommitDelay)), nil
}

// SetCheckpoint moves a checkpoint to an event, unless the epoch has changed. With an empty epoch it only creates a missing
// checkpoint.
func (s *reconcileStore) SetCheckpoint(ctx context.Context, name, event, epoch string) error {
	event = min(event, minIDAt(s.db.now())) // the clock of the publishing node may be ahead of the other clocks
	checkpoint := [2]string{event, epoch}
	if last, _ := s.savedCheckpoints.Load(name); epoch != "" && last == checkpoint {
		return nil // the checkpoint is unchanged
	}
	if err := s.db.exec(storage.Freeing(ctx), upsertCheckpoint, name, event, epoch); err != nil {
		return fmt.Errorf("set the checkpoint of %s: %w", name, err)
	}
	s.savedCheckpoints.Store(name, checkpoint)
	return nil
}

// Rewind is called before a subscriber forgets keys. It marks their receipts in the gaps with a replay id that Missed ignores, so that
// the events count as missed. It also moves the checkpoint back to the last receipt before them.
func (s *reconcileStore) Rewind(ctx context.Context, subscriber, checkpoint, replay string, gaps []events.Gap, keys []string) error {
	defer s.savedCheckpoints.Delete(checkpoint)
	err := s.db.Write(ctx, func(ctx context.Context, q statements) error {
		for _, g := range gaps {
			if err := q.exec(ctx, rewindCheckpoint, g.After, g.Before, subscriber, checkpoint); err != nil {
				return err
			}
			if err := q.exec(ctx, invalidateReceipts, g.After, g.Before, subscriber, jsonArray(keys), replay); err != nil {
				return err
			}
		}
		return nil
	})
	return wrapError(err, "mark the receipts of keys that %s forgets", subscriber)
}

// Handled returns the ids of up to limit events after an id that a subscriber of the module has handled and can forget, oldest first.
func (s *reconcileStore) Handled(ctx context.Context, subscriber, after string, limit int) ([]string, error) {
	ids, err := readAll(ctx, s.db, selectHandled, scanValue[string], after, subscriber, limit)
	return ids, wrapError(err, "list the events that %s has handled", subscriber)
}

// Unknown returns the ids of the given events that the log does not have, except those that may have expired.
func (s *reconcileStore) Unknown(ctx context.Context, ids []string) ([]string, error) {
	unknown, err := readAll(ctx, s.db, selectUnknown, scanValue[string], jsonArray(ids))
	return unknown, wrapError(err, "check which events the log has")
}
