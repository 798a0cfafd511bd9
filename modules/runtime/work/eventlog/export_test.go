package eventlog

import (
	"context"
	"reflect"
	"slices"
	"time"

	"holon/modules/runtime/db/owntables"
)

// Sequence exports the generator of event ids.
type Sequence struct{ s uuidSequence }

// Next returns the next id.
func (s *Sequence) Next(now time.Time) string { return s.s.next(now) }

// After makes all further ids greater than id.
func (s *Sequence) After(id string) error { return s.s.continueAfter(id) }

// MinIDAt returns the lowest possible id for a time.
func MinIDAt(t time.Time) string { return minEventIDAt(t) }

// SetClock gives a log another clock.
func SetClock(l *Log, now func() time.Time) { l.db.now = now }

// Backdate makes a cursor with a position act as if that had been taken earlier, before any event.
func (c *Cursor) Backdate(by time.Duration) { c.floor = floorAt(time.Now().UnixMicro(), by) }

// Buckets returns how many buckets a cursor remembers.
func (c *Cursor) Buckets() int { return len(c.buckets) }

// ChangeBatchSize limits the deliveries that an operator's command changes in one transaction.
const ChangeBatchSize = changeBatchSize

// Statements lists the statements whose query plans the tests check.
var Statements = map[string]*perEngineSQL{
	"last": selectLastIDs, "done": deleteDeliveryRange, "refused": updateFailedSQLite, "open": selectOpen, "events": selectEvents,
	"backlog": selectBacklog, "entries": selectEntries, "page": selectEventPage, "of page": selectPageDeliveries, "tail": selectTail,
	"newest": selectNewestEvent, "taken": selectMatchingIDs, "revived": resetAttempts, "dropped": deleteDropped,
	"replayed": selectEventsToReplay, "old events": selectOldEvents, "delete events": deleteEvents,
	"events ahead": selectFutureEvents, "receipts ahead": selectFutureReceipts,
	"old receipts": selectOldReceipts, "delete receipts": deleteReceipts,
	"dropped of page": selectPageDrops, "replayed dropped": deleteReplayedDrops, "forget dropped": deleteExpiredDrops,
}

// PostgresStatements returns the text of every statement that the log sends to PostgreSQL.
func PostgresStatements(l *Log) []string {
	var all []string
	for _, field := range reflect.ValueOf(l.db.commitSQL).Fields() {
		all = append(all, field.String())
	}
	for _, s := range slices.Concat(logSQL, inletSQL) {
		if s.postgres != "" {
			all = append(all, l.db.qualify(s.postgres))
		}
	}
	return all
}

// SQLite returns the statement's text for SQLite.
func (s *perEngineSQL) SQLite() string { return forFile(s.sqlite) }

// Postgres returns the statement's text for PostgreSQL.
func (s *perEngineSQL) Postgres() string { return owntables.Qualify("", s.postgres) }

// RegisteredStatements returns the text of every statement that the log prepares on its engine.
func RegisteredStatements(l *Log) (all []string) {
	for _, s := range slices.Concat(logSQL, inletSQL) {
		text := s.sqlite
		if l.db.onPostgres {
			text = s.postgres
		}
		if text != "" {
			all = append(all, l.db.qualify(text))
		}
	}
	return all
}

// HasNothingNew runs the statement with which several idle modules count their backlogs together.
func HasNothingNew(ctx context.Context, l *Log) (bool, error) {
	floor, staged := l.events.counter.currentFloor(), l.staging.floor.current()
	return queryValueReadOnly[bool](ctx, l.db, selectHasNothingNew, floor.id, floor.revision, staged.seq, staged.epoch)
}

// UpdateKeyTable does one round of the background work that indexes the events' keys on SQLite.
func UpdateKeyTable(ctx context.Context, l *Log) error {
	_, err := keyTable{l.db}.update(ctx)
	return err
}
