package storage

import (
	"context"
	"database/sql"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/presence"
	"holon/modules/storage/internal/sqlscan"
	"holon/modules/storage/postgres"
	"holon/transport/wake"
)

const (
	defaultWriters = 16
	// maxPostgresReaders is how many reads of a module run or wait for a connection at once. Further ones wait in no order.
	maxPostgresReaders = 256
)

// postgresPools are a module's ways to its server. None has a connection of its own: they borrow those of the node's pool.
type postgresPools struct {
	// See postgres.Role for what these differ in.
	writing, reading, readCommitted *sql.DB
	// internal is for this package's own rows. Each statement commits by itself.
	internal *sql.DB
	// grouping is for the groups of writes.
	grouping *sql.DB
}

func (p *postgresPools) open(schema *postgresSchema, node string, writers int) {
	open := func(r postgres.Role, size int) *sql.DB {
		r.Schema, r.Name, r.Shared, r.UTC = schema.name, presence.SessionName(schema.name, presence.Leased+node), true, schema.migrations.isPortable()
		return schema.database.Open(r, size)
	}
	p.writing = open(postgres.Role{}, 2*writers) // half of them for resolveCommit
	p.reading = open(postgres.Role{Reads: true}, maxPostgresReaders)
	p.readCommitted = open(postgres.Role{Reads: true, Loose: true}, maxPostgresReaders)
	p.internal = open(postgres.Role{Loose: true}, writers)
	p.grouping = open(postgres.Role{LockTimeout: groupLockTimeout}, maxConcurrentGroups)
}

// close ends all sessions. Nobody uses them any more.
func (p *postgresPools) close() error {
	if p.writing == nil {
		return nil
	}
	err := errors.Join(p.grouping.Close(), p.reading.Close(), p.readCommitted.Close(), p.internal.Close(), p.writing.Close())
	p.writing, p.reading, p.readCommitted = nil, nil, nil
	return err
}

// withSession runs work with a session of a pool, and ends its transaction.
func withSession(ctx context.Context, pool *sql.DB, work func(*pgdriver.Session) error) error {
	conn, err := pool.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // which only puts it back
	return pgdriver.SessionOf(conn, func(session *pgdriver.Session) error {
		defer session.End()
		return work(session)
	})
}

// retryTimeout is how long work that others have come before is run again, when its caller has no less.
const retryTimeout = 10 * time.Second

// conflictBackoff is the mean delay before a retry after a conflict.
var conflictBackoff = wake.Backoff{Min: time.Millisecond, Max: 250 * time.Millisecond}

// conflictRetrier runs a read or a write again when PostgreSQL has aborted it because of a conflict with another transaction.
type conflictRetrier struct {
	metric prometheus.Counter
	// retries is how often work was run again.
	retries atomic.Int64
}

// run runs work, and once more when the server says that others have come first.
func (r *conflictRetrier) run(ctx context.Context, work func() error) error {
	deadline := retryDeadline(ctx)
	for attempt := 0; ; attempt++ {
		err := work()
		if err == nil {
			return nil
		}
		pause := conflictBackoff.Delay(attempt)
		wait := pause/2 + rand.N(pause)
		if _, unknown := errors.AsType[*unconfirmedCommitError](err); unknown || postgres.KindOf(err) != postgres.Again ||
			time.Now().Add(wait).After(deadline) || ctx.Err() != nil {
			return err
		}
		r.countRetry()
		if wake.Sleep(ctx, wait) != nil {
			return err
		}
	}
}

func (r *conflictRetrier) countRetry() {
	r.metric.Inc()
	r.retries.Add(1)
}

// retryDeadline returns until when a caller waits.
func retryDeadline(ctx context.Context) time.Time {
	deadline := time.Now().Add(retryTimeout)
	if end, ok := ctx.Deadline(); ok && end.Before(deadline) {
		return end
	}
	return deadline
}

// numberingConn gives parameters that a statement writes as question marks the numbers that a server knows them by.
type numberingConn struct{ DBTX }

func (n numberingConn) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return n.DBTX.ExecContext(ctx, numberParameters(query, len(args) > 0), args...)
}

func (n numberingConn) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return n.DBTX.PrepareContext(ctx, numberParameters(query, true))
}

func (n numberingConn) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return n.DBTX.QueryContext(ctx, numberParameters(query, len(args) > 0), args...)
}

func (n numberingConn) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return n.DBTX.QueryRowContext(ctx, numberParameters(query, len(args) > 0), args...)
}

// numberedQueries remembers what number has made of statements, of which a program has a fixed number.
var numberedQueries sync.Map

// numberParameters leaves a statement without arguments as it is: a question mark in it can only be an operator.
func numberParameters(query string, hasArgs bool) string {
	if !hasArgs || !strings.Contains(query, "?") {
		return query
	}
	if cached, ok := numberedQueries.Load(query); ok {
		return cached.(string)
	}
	text := sqlscan.Numbered(query)
	numberedQueries.Store(query, text)
	return text
}
