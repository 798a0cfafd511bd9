package eventlog

import "time"

// Sequence gives ids as a log does.
type Sequence struct{ s sequence }

// Next returns the next id.
func (s *Sequence) Next(now time.Time) string { return s.s.next(now) }

// After has the ids go on after id.
func (s *Sequence) After(id string) error { return s.s.after(id) }

// Bound returns the least id of a time.
func Bound(t time.Time) string { return bound(t) }

// SetClock gives a log another clock.
func SetClock(l *Log, now func() time.Time) { l.db.now = now }

// Chunk is how much is changed in one transaction.
const Chunk = chunk

// Texts are those of statements that must not read more than they have to.
var Texts = map[string]*statement{
	"last": selectLast, "done": deleteDone, "refused": updateRefused, "open": selectOpen, "events": selectEvents,
	"backlog": selectBacklog, "entries": selectEntries, "page": selectPage, "of page": selectOfPage, "tail": selectTail,
	"newest": selectNewest, "taken": selectTaken, "revived": updateRevived, "dropped": deleteDropped,
	"replayed": selectReplayed, "old events": selectOldEvents, "delete events": deleteEvents,
	"events ahead": selectAheadEvents, "receipts ahead": selectAheadReceipts,
	"old receipts": selectOldReceipts, "delete receipts": deleteReceipts, "oldest": selectOldest,
	"dropped of page": selectDropped, "replayed dropped": deleteReplayed, "forget dropped": forgetDropped,
}

// SQLite returns the statement's text for SQLite.
func (s *statement) SQLite() string { return s.sqlite }

// Postgres returns the statement's text for PostgreSQL.
func (s *statement) Postgres() string { return s.postgres }
