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
	// Of what followed an older start the first may be forgotten by now, and nobody can tell it from what never was.
	deleteResumed = logSQL.both(`DELETE FROM resumed WHERE after < (SELECT last FROM forgotten)`)
	selectGaps    = logSQL.both(`SELECT after, coalesce((SELECT min(id) FROM events WHERE id > after), '` + aboveAllIDs + `') FROM resumed
		WHERE after >= coalesce((SELECT last FROM forgotten), '') ORDER BY after DESC LIMIT $1`)
	deleteExpiredDrops = logSQL.both(`DELETE FROM dropped WHERE event <= (SELECT last FROM forgotten) AND event NOT IN (SELECT id FROM events)`)
	// $2 is the subscriber between commas.
	// On PostgreSQL, NOT IN would read all deliveries again for each event once they outgrow work_mem.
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

// isNotCorrection leaves out the receipts of a correction. They have the id of an event whose effect the subscriber may lack.
const isNotCorrection = `replay NOT LIKE 'as-is-%'`

// maxGaps is how many gaps are told: the newest ones.
const maxGaps = 64

// Resume notes after which event the log goes on.
func (s *reconcileStore) Resume(ctx context.Context) error {
	if s.db.shared {
		return nil // it has no start of its own, but checkpoints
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

// Gaps returns the ranges between the last event before a start and the first after it.
func (s *reconcileStore) Gaps(ctx context.Context) ([]events.Gap, error) {
	gaps, err := readAll(ctx, s.db, selectGaps, func(r row, g *events.Gap) error { return r.Scan(&g.After, &g.Before) }, maxGaps)
	if s.db.shared { // db copy has brought the starts along. Other nodes may be filling the last gap, and the checkpoint covers it.
		gaps = slices.DeleteFunc(gaps, func(g events.Gap) bool { return g.Before == aboveAllIDs })
	}
	return gaps, wrapError(err, "read the gaps of the event log")
}

// Delivered returns deliveries that a subscriber has taken, of events after one and since a time, oldest first.
func (s *reconcileStore) Delivered(ctx context.Context, subscriber, after string, since time.Time, limit int) ([]events.Delivery, error) {
	done, err := readAll(ctx, s.db, selectDelivered, scanEventIDAndKey, max(after, minIDAt(since)), commaDelimited(subscriber), subscriber, limit)
	return done, wrapError(err, "list the events that were delivered to %s", subscriber)
}

// Again delivers events anew, under a replay id. committed is called as by Append.
func (s *reconcileStore) Again(ctx context.Context, subscriber, replay string, deliveries []events.Delivery, committed func([]events.Delivery)) error {
	s.deliveries.retentionMu.Lock()
	defer s.deliveries.retentionMu.Unlock()
	return wrapError(s.deliveries.addReplays(ctx, subscriber, replay, deliveries, committed), "deliver events to %s again", subscriber)
}

// Store names a log that several nodes have at once, "" for another.
func (s *reconcileStore) Store() string {
	if !s.db.shared {
		return ""
	}
	return s.storeID()
}

// Latest returns the newest event that a subscriber of the module has handled, "" for none.
func (s *reconcileStore) Latest(ctx context.Context, subscriber string) (string, error) {
	event, err := readValue[string](ctx, s.db, selectLatestHandled, subscriber)
	return event, wrapError(err, "read the last event that %s has handled", subscriber)
}

// Heard returns up to limit keys of events that a subscriber of the module has handled and that lie in the gaps.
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

// Unhear removes the receipts of those events.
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

// Missed returns those of the events that a subscriber of the module has not handled.
func (s *reconcileStore) Missed(ctx context.Context, subscriber string, ids []string) ([]string, error) {
	missed, err := readAll(ctx, s.db, selectMissed, scanValue[string], jsonArray(ids), subscriber)
	return missed, wrapError(err, "list the events that %s has not handled", subscriber)
}

var (
	selectEpoch = logSQL.postgres(`SELECT ` + currentEpoch)
	// A file keeps its checkpoints in caught_up, which every release has. Their names have a space, so no subscriber has such a name.
	selectCheckpoint = logSQL.perEngine(
		`SELECT coalesce((SELECT event FROM caught_up WHERE subscriber = $1), '')`,
		`SELECT coalesce((SELECT event FROM holon_checkpoints WHERE name = $1), '')`)
	upsertCheckpoint = logSQL.perEngine(
		upsertCaughtUpText+` WHERE $3 <> '' AND caught_up.event <> excluded.event`,
		`INSERT INTO holon_checkpoints (name, event) SELECT $1::text, $2::text WHERE $3 IN ('', `+currentEpoch+`)
			ON CONFLICT (name) DO UPDATE SET event = excluded.event WHERE $3 <> '' AND holon_checkpoints.event <> excluded.event`)
	// rewindCheckpoint moves checkpoint $4 to the last receipt before a gap, if the gap has receipts.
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

// currentEpoch changes when the server starts or another one takes over, when the database is replaced by a copy, and when the tables are
// made or filled anew. pg_restore makes the index after it has loaded all rows, so a log that is half loaded has no epoch.
const currentEpoch = `extract(epoch FROM pg_postmaster_start_time())::text || '/' ||
	(SELECT oid FROM pg_database WHERE datname = current_database()) || '/' || pg_relation_filenode('events_pkey')`

// sqliteOverlap is how far before a checkpoint the comparison begins in a file. Its events are handled almost in the order of their ids.
const sqliteOverlap = 10 * time.Second

// Epoch names the time during which the data has not gone back. A file cannot go back while it is open.
func (s *reconcileStore) Epoch(ctx context.Context) (string, error) {
	if !s.db.shared {
		return "file", nil
	}
	epoch, err := readValue[string](ctx, s.db, selectEpoch)
	return epoch, wrapError(err, "read the epoch of the database")
}

// Checkpoint returns an id below those of all events that were committed after a checkpoint was set, or of all events where there is none.
func (s *reconcileStore) Checkpoint(ctx context.Context, name string) (after string, err error) {
	after, err = readValue[string](ctx, s.db, selectCheckpoint, name)
	if err != nil {
		return "", fmt.Errorf("read the checkpoint of %s: %w", name, err)
	}
	var position uuidSequence
	_ = position.continueAfter(after) // without an event it stays at the beginning of time
	if !s.db.shared {
		return minIDAt(time.UnixMilli(position.unixMilli).Add(-sqliteOverlap)), nil
	}
	return minIDAt(time.UnixMilli(position.unixMilli).Add(-maxCommitDelay)), nil
}

// SetCheckpoint moves a checkpoint to an event, unless the epoch is over. With the epoch "" it only sets one that is not there yet.
func (s *reconcileStore) SetCheckpoint(ctx context.Context, name, event, epoch string) error {
	event = min(event, minIDAt(s.db.now())) // the clock of the event's node may be ahead of the others'
	checkpoint := [2]string{event, epoch}
	if last, _ := s.savedCheckpoints.Load(name); epoch != "" && last == checkpoint {
		return nil // nothing has happened since
	}
	if err := s.db.exec(storage.Freeing(ctx), upsertCheckpoint, name, event, epoch); err != nil {
		return fmt.Errorf("set the checkpoint of %s: %w", name, err)
	}
	s.savedCheckpoints.Store(name, checkpoint)
	return nil
}

// Rewind is called before a subscriber forgets keys. It marks their receipts in the gaps with a replay id that Missed does not count, and
// moves the checkpoint back to the last receipt before them.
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

// Handled returns up to limit events after one that a subscriber of the module has handled and can forget, oldest first.
func (s *reconcileStore) Handled(ctx context.Context, subscriber, after string, limit int) ([]string, error) {
	ids, err := readAll(ctx, s.db, selectHandled, scanValue[string], after, subscriber, limit)
	return ids, wrapError(err, "list the events that %s has handled", subscriber)
}

// Unknown returns those of the events that the log does not have, and has not removed for their age either.
func (s *reconcileStore) Unknown(ctx context.Context, ids []string) ([]string, error) {
	unknown, err := readAll(ctx, s.db, selectUnknown, scanValue[string], jsonArray(ids))
	return unknown, wrapError(err, "check which events the log has")
}
