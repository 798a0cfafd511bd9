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
	// serverReaders is how many reads of a module run or wait for a connection at once. Further ones wait in no order.
	serverReaders = 256
)

// sessions are a module's ways to its server. None has a connection of its own: they borrow those of the node's pool.
type sessions struct {
	// See postgres.Role for what these differ in.
	writing, reading, loose *sql.DB
	// upkeep is for this package's own rows. Each statement commits by itself.
	upkeep *sql.DB
	// grouping is for the groups of writes.
	grouping *sql.DB
}

func (s *sessions) open(schema *postgresSchema, node string, writers int) {
	open := func(r postgres.Role, size int) *sql.DB {
		r.Schema, r.Name, r.Shared, r.UTC = schema.name, presence.SessionName(schema.name, presence.Leased+node), true, schema.migrations.portable()
		return schema.where.Open(r, size)
	}
	s.writing = open(postgres.Role{}, 2*writers) // half of them for findOut
	s.reading = open(postgres.Role{Reads: true}, serverReaders)
	s.loose = open(postgres.Role{Reads: true, Loose: true}, serverReaders)
	s.upkeep = open(postgres.Role{Loose: true}, writers)
	s.grouping = open(postgres.Role{LockTimeout: groupLockTimeout}, groupsAtOnce)
}

// close ends all sessions. Nobody uses them any more.
func (s *sessions) close() error {
	if s.writing == nil {
		return nil
	}
	err := errors.Join(s.grouping.Close(), s.reading.Close(), s.loose.Close(), s.upkeep.Close(), s.writing.Close())
	s.writing, s.reading, s.loose = nil, nil, nil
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

// patience is how long work that others have come before is run again, when its caller has no less.
const patience = 10 * time.Second

// conflictBackoff is the mean delay before a retry after a conflict.
var conflictBackoff = wake.Backoff{Min: time.Millisecond, Max: 250 * time.Millisecond}

// conflictRetrier runs a read or a write again when PostgreSQL has aborted it because of a conflict with another transaction.
type conflictRetrier struct {
	metric prometheus.Counter
	// retries is how often work was run again.
	retries atomic.Int64
}

// again runs work, and once more when the server says that others have come first.
func (s *conflictRetrier) again(ctx context.Context, work func() error) error {
	over := patienceOf(ctx)
	for attempt := 0; ; attempt++ {
		err := work()
		if err == nil {
			return nil
		}
		pause := conflictBackoff.Delay(attempt)
		wait := pause/2 + rand.N(pause)
		if _, unknown := errors.AsType[*unknownError](err); unknown || postgres.KindOf(err) != postgres.Again ||
			time.Now().Add(wait).After(over) || ctx.Err() != nil {
			return err
		}
		s.retried()
		if wake.Sleep(ctx, wait) != nil {
			return err
		}
	}
}

func (s *conflictRetrier) retried() {
	s.metric.Inc()
	s.retries.Add(1)
}

// patienceOf returns until when a caller waits.
func patienceOf(ctx context.Context) time.Time {
	over := time.Now().Add(patience)
	if end, has := ctx.Deadline(); has && end.Before(over) {
		return end
	}
	return over
}

// numbered gives parameters that a statement writes as question marks the numbers that a server knows them by.
type numbered struct{ DBTX }

func (n numbered) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return n.DBTX.ExecContext(ctx, number(query, len(args) > 0), args...)
}

func (n numbered) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return n.DBTX.PrepareContext(ctx, number(query, true))
}

func (n numbered) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return n.DBTX.QueryContext(ctx, number(query, len(args) > 0), args...)
}

func (n numbered) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return n.DBTX.QueryRowContext(ctx, number(query, len(args) > 0), args...)
}

// numberedTexts remembers what number has made of statements, of which a program has a fixed number.
var numberedTexts sync.Map

// number leaves a statement without arguments as it is: a question mark in it can only be an operator.
func number(query string, hasArgs bool) string {
	if !hasArgs || !strings.Contains(query, "?") {
		return query
	}
	if known, ok := numberedTexts.Load(query); ok {
		return known.(string)
	}
	text := sqlscan.Numbered(query)
	numberedTexts.Store(query, text)
	return text
}
