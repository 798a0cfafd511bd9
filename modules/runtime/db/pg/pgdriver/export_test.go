package pgdriver

import (
	"context"
	"database/sql"
	"time"
)

// Batching lets a test control the batches of one query.
type Batching struct {
	statement *statement
	config    *SessionConfig
}

// BatchingOf returns the Batching of a query that has run on db.
func BatchingOf(db *sql.DB, text string) Batching {
	c := db.Driver().(*connector)
	return Batching{c.pool.statements.get(statementKey{c.sessionConfig.Schema, text, c.sessionConfig.AllowSeqScan}), &c.sessionConfig}
}

// IsAllowed reports whether the query qualifies for batches.
func (b Batching) IsAllowed() bool { return b.statement.isRepeatableQuery() }

// Force makes the next reads join one batch, which has no timeout unless timesOut is set.
func (b Batching) Force(timesOut bool) {
	r := &b.statement.batcher
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running.Store(1)
	if r.sizeLimit = maxBatchSize; !timesOut {
		r.open = &readBatch{config: b.config, timeout: time.Hour}
		r.open.ctx, r.open.end = context.WithCancel(context.Background())
	}
}

// IsPaused reports whether a batch has made the query run alone.
func (b Batching) IsPaused() bool {
	r := &b.statement.batcher
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sizeLimit < 2
}

// State returns the number of reads in the open batch, and the number of all reads since Force that have not returned.
func (b Batching) State() (joined, running int) {
	r := &b.statement.batcher
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open != nil {
		joined = len(r.open.reads)
	}
	return joined, int(r.running.Load()) - 1
}
