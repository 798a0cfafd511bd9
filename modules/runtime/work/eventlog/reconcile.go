package eventlog

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"holon/modules/runtime/db/write"
	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/delivery/model"
)

// reconcileStore finds and repairs the differences between a publisher and a subscriber after one of them was restored from a backup.
// It does so by comparing the publisher's event log with the subscriber's inbox.
//
// A restored publisher may have lost events that subscribers have handled. A restored subscriber may have lost the effects of
// delivered events. A module can be both publisher and subscriber, so this type has the queries for both sides.
type reconcileStore struct {
	db         *database
	deliveries *deliveryWriter
	// storeID returns the identity of the database.
	storeID func() string
	// lastEventAtOpen is the id of the last event that the log had when it was opened. It is set only on SQLite.
	lastEventAtOpen string
	// savedCheckpoints avoids writing an unchanged value again. It maps each name to the arguments of this node's last call of
	// SetCheckpoint.
	savedCheckpoints sync.Map
	latest           latestReceipts
}

var (
	insertResumed = logSQL.addForSQLite(`INSERT INTO {resumed} (after) VALUES ($1) ON CONFLICT DO NOTHING`)
	// deleteResumed cleans up the table "resumed", which records the id of the newest event at each start of the module. It deletes
	// the ids below the last expired event. The events after such an id may have expired too, and would be mistaken for events that a
	// restore has lost.
	deleteResumed = logSQL.addForSQLite(`DELETE FROM {resumed} WHERE after < (SELECT last FROM {forgotten})`)
	selectGaps    = logSQL.addForBothEngines(`SELECT after, coalesce((SELECT min(id) FROM (
			SELECT min(id) AS id FROM {events} WHERE id > after UNION ALL SELECT min(event) FROM {dropped} WHERE event > after) AS known
		), '` + aboveAllIDs + `') FROM {resumed}
		WHERE after >= coalesce((SELECT last FROM {forgotten}), '') ORDER BY after DESC LIMIT $1`)
	deleteExpiredDrops = logSQL.addForSQLite(`DELETE FROM {dropped} WHERE event <= (SELECT last FROM {forgotten}) AND event NOT IN (SELECT id FROM {events})`)
	// selectDelivered selects the events with ids above $1, up to $5, that were delivered to a subscriber. $2 is the subscriber's name between
	// commas, and $3 is the plain name. The PostgreSQL text avoids NOT IN, which scans all deliveries again for each event once they
	// exceed work_mem.
	selectDelivered = logSQL.addPerEngine(
		`SELECT id, key FROM {events} WHERE id > $1 AND id <= $5 AND instr(',' || subscribers || ',', $2)
			AND id NOT IN (SELECT event FROM {deliveries} WHERE subscriber = $3 AND event > $1 AND event <= $5)
			AND id NOT IN (SELECT event FROM {dropped} WHERE subscriber = $3) ORDER BY id LIMIT $4`,
		`SELECT id, key FROM {events} AS e WHERE id > $1 AND id <= $5 AND 0 < strpos(',' || subscribers || ',', $2)
			AND NOT EXISTS (SELECT FROM {deliveries} WHERE subscriber = $3 AND key = e.key AND event = e.id)
			AND NOT EXISTS (SELECT FROM {dropped} WHERE subscriber = $3 AND event = e.id) ORDER BY id LIMIT $4`)
	selectKeysInGap     = logSQL.addForBothEngines(`SELECT DISTINCT key FROM {inbox} WHERE event > $1 AND event < $2 AND subscriber = $3 AND key <> '' LIMIT $4`)
	deleteReceiptsInGap = logSQL.addPerEngine(
		`DELETE FROM {inbox} WHERE event > $1 AND event < $2 AND subscriber = $3 AND key IN (SELECT value FROM json_each($4))`,
		`DELETE FROM {inbox} WHERE event > $1 AND event < $2 AND subscriber = $3 AND key IN (SELECT value FROM json_array_elements_text($4::json) AS value)`)
	selectMissed = logSQL.addPerEngine(
		`SELECT value FROM json_each($1) WHERE value NOT IN (
			SELECT event FROM {inbox} WHERE event IN (SELECT value FROM json_each($1)) AND subscriber = $2 AND `+isNotCorrection+`)`,
		`SELECT value FROM json_array_elements_text($1::json) AS value WHERE value NOT IN (
			SELECT event FROM {inbox} WHERE event IN (SELECT value FROM json_array_elements_text($1::json) AS value) AND subscriber = $2 AND `+isNotCorrection+`)`)
)

// isNotCorrection is an SQL condition for the inbox rows that prove that an event was handled. It excludes the rows of corrections. A
// correction is a message with a key's current state, which a subscriber gets after a restore. It reuses the id of an event that the
// subscriber may never have handled.
const isNotCorrection = `replay NOT LIKE 'as-is-%'`

// maxGaps limits how many ranges of possibly lost events Gaps returns. The newest ranges are kept.
const maxGaps = 64

// RecordStart records the id of the newest event when the module starts. If the module was just restored from a backup, the lost events lie
// directly after that id. RecordStart also deletes expired records of earlier starts and of dropped deliveries.
func (s *reconcileStore) RecordStart(ctx context.Context) error {
	if s.db.onPostgres {
		return nil // on PostgreSQL the log has no single start, so SetCheckpoint records the progress instead
	}
	err := s.db.Write(writeflag.Upkeep.Set(ctx), func(ctx context.Context, q preparedStatements) error {
		for _, old := range []*perEngineSQL{deleteResumed, deleteExpiredDrops} {
			if err := q.exec(ctx, old); err != nil {
				return err
			}
		}
		return q.exec(ctx, insertResumed, s.lastEventAtOpen)
	})
	return wrapError(err, "record the last event of the log at the start")
}

// Gaps returns the ranges of event ids in which a restore may have lost events, newest first. Each range lies between the last event
// before a start of the module and the first event after that start.
func (s *reconcileStore) Gaps(ctx context.Context) ([]model.Gap, error) {
	gaps, err := queryRowsReadOnly(ctx, s.db, selectGaps, func(r rowScanner, g *model.Gap) error { return r.Scan(&g.After, &g.Before) }, maxGaps)
	if s.db.onPostgres {
		// On PostgreSQL, ranges of possibly lost events exist only if the data was copied from SQLite. Omit the newest range if it has
		// no end yet, because other nodes may still be adding events to it. The publisher checks those ids anyway, when it compares a
		// subscriber's inbox with the log.
		gaps = slices.DeleteFunc(gaps, func(g model.Gap) bool { return g.Before == aboveAllIDs })
	}
	return gaps, wrapError(err, "read the gaps of the event log")
}

// Delivered lists up to limit deliveries that a subscriber has finished, oldest first. It considers only events with ids above afterID
// that were published from since on. Dropped deliveries do not count.
func (s *reconcileStore) Delivered(ctx context.Context, subscriber, afterID string, since time.Time, limit int) ([]model.Delivery, error) {
	var done []model.Delivery
	size := max(limit, rowsPerRange) // each statement reads the whole table of deliveries on SQLite
	err := forEachRange(ctx, s.db, selectEventRangeEnd, size, max(afterID, minEventIDAt(since)), func(r idRange) (bool, error) {
		found, err := queryRowsReadOnly(ctx, s.db, selectDelivered, scanEventIDAndKey, r.after, joinAndEncloseInCommas(subscriber), subscriber, limit-len(done), r.upTo)
		done = append(done, found...)
		return len(done) < limit, err
	})
	return done, wrapError(err, "list the events that were delivered to %s", subscriber)
}

// Redeliver delivers events to a subscriber a second time: it creates a new delivery, labelled with replayID, for the event of each given
// delivery. It calls committed after the commit.
func (s *reconcileStore) Redeliver(ctx context.Context, subscriber, replayID string, deliveries []model.Delivery, committed func([]model.Delivery)) error {
	s.deliveries.retentionMu.Lock()
	defer s.deliveries.retentionMu.Unlock()
	return wrapError(s.deliveries.addRedeliveries(ctx, subscriber, replayID, deliveries, committed), "deliver events to %s again", subscriber)
}

// StoreID returns the id of the module's database on PostgreSQL, where all nodes use the same database. It returns "" on SQLite.
func (s *reconcileStore) StoreID() string {
	if !s.db.onPostgres {
		return ""
	}
	return s.storeID()
}

// Latest returns the id of the newest event that the subscriber has handled, or "" if it has handled none. In a large inbox, the
// result may for a while be an older event; see latestReceipts.
func (s *reconcileStore) Latest(ctx context.Context, subscriber string) (string, error) {
	event, err := s.latest.find(ctx, s.db, subscriber)
	return event, wrapError(err, "read the last event that %s has handled", subscriber)
}

// HandledKeysInGaps finds the keys for which a subscriber has handled events that the publisher has lost in a restore. gaps are the ranges
// of event ids that the publisher's log lacks. HandledKeysInGaps returns up to limit keys.
func (s *reconcileStore) HandledKeysInGaps(ctx context.Context, subscriber string, gaps []model.Gap, limit int) ([]string, error) {
	keys, err := withReadStatements(ctx, s.db, func(ctx context.Context, q preparedStatements) (keys []string, err error) {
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

// DeleteReceiptsInGaps makes a subscriber forget that it has handled events which the publisher has lost in a restore. It deletes their
// inbox rows, for the given event keys only. gaps are the ranges of lost event ids.
func (s *reconcileStore) DeleteReceiptsInGaps(ctx context.Context, subscriber string, gaps []model.Gap, keys []string) error {
	err := s.db.Write(ctx, func(ctx context.Context, q preparedStatements) error {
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
func (s *reconcileStore) Missed(ctx context.Context, subscriber string, eventIDs []string) ([]string, error) {
	missed, err := queryRowsReadOnly(ctx, s.db, selectMissed, scanValue[string], jsonArray(eventIDs), subscriber)
	return missed, wrapError(err, "list the events that %s has not handled", subscriber)
}

var (
	selectEpoch = logSQL.addForPostgres(`SELECT ` + currentEpoch)
	// selectCheckpoint reads how far a subscriber's inbox has been checked against the publisher's event log. The result is an event
	// id. SQLite stores it in the table caught_up, which every release has. The row's key contains a space, so it cannot clash with
	// the subscriber names in that table.
	selectCheckpoint = logSQL.addPerEngine(
		`SELECT coalesce((SELECT event FROM {caught_up} WHERE subscriber = $1), '')`,
		`SELECT coalesce((SELECT event FROM {holon_checkpoints} WHERE name = $1), '')`)
	upsertCheckpoint = logSQL.addPerEngine(
		upsertCaughtUpText+` WHERE $3 <> '' AND caught_up.event <> excluded.event`,
		`INSERT INTO {holon_checkpoints} (name, event) SELECT $1::text, $2::text WHERE $3 IN ('', `+currentEpoch+`)
			ON CONFLICT (name) DO UPDATE SET event = excluded.event WHERE $3 <> '' AND holon_checkpoints.event <> excluded.event`)
	// rewindCheckpoint moves back the saved position up to which an inbox has been checked against the publisher's log. $4 names the
	// position. It moves only if the subscriber $3 has handled events between the ids $1 and $2. The new position is the last event
	// that was handled before that range.
	rewindCheckpoint = logSQL.addPerEngine(
		`UPDATE {caught_up}
			SET event = coalesce((SELECT event FROM {inbox} WHERE event <= $1 AND subscriber = $3 AND key <> '' ORDER BY event DESC LIMIT 1), '')
			WHERE subscriber = $4 AND event > $1 AND EXISTS (SELECT 1 FROM {inbox} WHERE event > $1 AND event < $2 AND subscriber = $3 AND key <> '')`,
		`UPDATE {holon_checkpoints}
			SET event = coalesce((SELECT event FROM {inbox} WHERE event <= $1 AND subscriber = $3 AND key <> '' ORDER BY event DESC LIMIT 1), '')
			WHERE name = $4 AND event > $1 AND EXISTS (SELECT 1 FROM {inbox} WHERE event > $1 AND event < $2 AND subscriber = $3 AND key <> '')`)
	invalidateReceipts = logSQL.addPerEngine(
		`UPDATE {inbox} SET replay = $5 || replay WHERE event > $1 AND event < $2 AND subscriber = $3 AND key IN (SELECT value FROM json_each($4))`,
		`UPDATE {inbox} SET replay = $5 || replay WHERE event > $1 AND event < $2 AND subscriber = $3 AND key IN (SELECT value FROM json_array_elements_text($4::json) AS value)`)
	selectHandled = logSQL.addForBothEngines(`SELECT DISTINCT event FROM {inbox} WHERE event > $1 AND event <= $2 AND subscriber = $3 AND key <> ''
		ORDER BY event LIMIT $4`)
	selectUnknown = logSQL.addPerEngine(
		`SELECT value FROM json_each($1)
			WHERE value > coalesce((SELECT last FROM {forgotten}), '') AND NOT EXISTS (SELECT 1 FROM {events} WHERE id = value)
				AND NOT EXISTS (SELECT 1 FROM {dropped} WHERE event = value)`,
		`SELECT value FROM json_array_elements_text($1::json) AS value
			WHERE value > coalesce((SELECT last FROM {forgotten}), '') AND NOT EXISTS (SELECT 1 FROM {events} WHERE id = value)
				AND NOT EXISTS (SELECT 1 FROM {dropped} WHERE event = value)`)
)

// currentEpoch is an SQL expression whose value changes whenever committed data may have been lost or replaced. That is when
// PostgreSQL restarts or fails over, when the database is replaced by a copy, and when the tables are created or loaded again.
//
// The expression fails while pg_restore is still loading the log, because pg_restore creates the index events_pkey only after the
// rows.
const currentEpoch = `extract(epoch FROM pg_postmaster_start_time())::text || '/' ||
	(SELECT oid FROM pg_database WHERE datname = current_database()) || '/' || pg_relation_filenode('{events_pkey}')`

// sqliteOverlap is how far before a checkpoint on SQLite the next comparison of a log and an inbox starts. The overlap covers events
// that were handled out of order. It can be short, because on SQLite events are handled almost in the order of their ids.
const sqliteOverlap = 10 * time.Second

// Epoch returns a value that changes whenever the data may have been restored. It is constant on SQLite, whose file cannot be restored
// while it is open.
func (s *reconcileStore) Epoch(ctx context.Context) (string, error) {
	if !s.db.onPostgres {
		return "file", nil
	}
	epoch, err := queryValueReadOnly[string](ctx, s.db, selectEpoch)
	return epoch, wrapError(err, "read the epoch of the database")
}

// Checkpoint returns the event id after which the next comparison of a publisher's log and a subscriber's inbox starts. Each side
// saves its own position, and name identifies it. The result is slightly before that position, to cover events that were committed
// late. If no position was saved, the result is below all event ids.
func (s *reconcileStore) Checkpoint(ctx context.Context, name string) (afterID string, err error) {
	afterID, err = queryValueReadOnly[string](ctx, s.db, selectCheckpoint, name)
	if err != nil {
		return "", fmt.Errorf("read the checkpoint of %s: %w", name, err)
	}
	var position uuidSequence
	_ = position.continueAfter(afterID) // a missing checkpoint leaves the time at 0
	if !s.db.onPostgres {
		return minEventIDAt(time.UnixMilli(position.unixMilli).Add(-sqliteOverlap)), nil
	}
	return minEventIDAt(time.UnixMilli(position.unixMilli).Add(-maxCommitDelay)), nil
}

// SetCheckpoint saves that a publisher's log and a subscriber's inbox agree up to eventID. Each side saves its own position, and name
// identifies it.
//
// epoch detects a restore during the comparison: pass the value that Epoch returned before the comparison began. If that value has
// changed, nothing is saved. With an empty epoch, eventID is saved only if the name has no position yet.
func (s *reconcileStore) SetCheckpoint(ctx context.Context, name, eventID, epoch string) error {
	eventID = min(eventID, minEventIDAt(s.db.now())) // the clock of the publishing node may be ahead of the other clocks
	checkpoint := [2]string{eventID, epoch}
	if last, _ := s.savedCheckpoints.Load(name); epoch != "" && last == checkpoint {
		return nil // the checkpoint is unchanged
	}
	// This write frees no disk space. write.MarkFreeing is used for its other effects: the write runs at READ COMMITTED, so nodes that
	// save the same position cause no serialization conflict, and it is allowed on a full disk.
	if err := s.db.exec(write.MarkFreeing(ctx), upsertCheckpoint, name, eventID, epoch); err != nil {
		return fmt.Errorf("set the checkpoint of %s: %w", name, err)
	}
	s.savedCheckpoints.Store(name, checkpoint)
	return nil
}

// Rewind updates a subscriber's inbox after the publisher has lost events in a restore. The subscriber is about to discard its state
// for the given event keys. gaps are the ranges of lost event ids.
//
// The lost events of those keys must no longer count as handled, so Rewind labels their inbox rows with replayID. checkpoint names the
// saved position up to which the inbox has been checked against the publisher's log. Rewind moves it back to the last event that was
// handled before the gaps.
func (s *reconcileStore) Rewind(ctx context.Context, subscriber, checkpoint, replayID string, gaps []model.Gap, keys []string) error {
	defer s.savedCheckpoints.Delete(checkpoint)
	err := s.db.Write(ctx, func(ctx context.Context, q preparedStatements) error {
		for _, g := range gaps {
			if err := q.exec(ctx, rewindCheckpoint, g.After, g.Before, subscriber, checkpoint); err != nil {
				return err
			}
			if err := q.exec(ctx, invalidateReceipts, g.After, g.Before, subscriber, jsonArray(keys), replayID); err != nil {
				return err
			}
		}
		return nil
	})
	return wrapError(err, "mark the receipts of keys that %s forgets", subscriber)
}

// Handled lists the ids of up to limit events that a subscriber has handled, oldest first and starting after afterID. It omits inbox
// rows without an event key. If the publisher had lost such an event, the subscriber could not tell which state to discard.
func (s *reconcileStore) Handled(ctx context.Context, subscriber, afterID string, limit int) ([]string, error) {
	var ids []string
	err := forEachRange(ctx, s.db, selectReceiptRangeEnd, rowsPerRange, afterID, func(r idRange) (bool, error) {
		found, err := queryRowsReadOnly(ctx, s.db, selectHandled, scanValue[string], r.after, r.upTo, subscriber, limit-len(ids))
		ids = append(ids, found...)
		return len(ids) < limit, err
	})
	return ids, wrapError(err, "list the events that %s has handled", subscriber)
}

// Unknown returns those of eventIDs that are missing from the event log. It omits ids that were erased, or may have expired.
func (s *reconcileStore) Unknown(ctx context.Context, eventIDs []string) ([]string, error) {
	unknown, err := queryRowsReadOnly(ctx, s.db, selectUnknown, scanValue[string], jsonArray(eventIDs))
	return unknown, wrapError(err, "check which events the log has")
}
