package pg

import (
	"context"
	"database/sql"
	"errors"
	"hash/crc32"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/runtime/db/pg/onlineindex"
	"holon/modules/runtime/db/pg/periodic"
	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/sqlscan"
	"holon/transport/runtime/wake"
)

const (
	defaultWriters = 16
	// maxReaders is how many reads of one of a module's pools can run or queue for a connection at once. Further reads wait for a
	// session.
	maxReaders = 256
)

// modulePools holds a module's database/sql pools, one for each kind of work. Their connections are virtual sessions. For each
// transaction, a session borrows a real connection from a pool that the whole node shares.
type modulePools struct {
	// The pools writing and reading are for the module's statements. The pool readCommitted is for reads that need only READ COMMITTED.
	writing, reading, readCommitted *sql.DB
	// sqlReading lends sessions like those of reading to the module's *sql.DB.
	sqlReading sqldriver.Pool
	// internal is the pool for holon's own tables. Each statement on it commits by itself.
	internal *sql.DB
	// grouping is the pool for transactions that combine the statements of many writes.
	grouping *sql.DB
	// periodic is the pool for statements that serve all modules of the node. It has no schema.
	periodic *sql.DB
	// tenancy applies to the pools that run the module's statements, if it has a name.
	tenancy pgdriver.Tenancy
}

// open creates the pools, which connect when they are first used.
func (p *modulePools) open(schema *moduleSchema, node string, writers int, isolation sql.IsolationLevel) {
	open := func(options postgres.SessionOptions, size int) *sql.DB {
		options.Schema = schema.name
		options.Name = presence.ApplicationName(schema.name, presence.LeasedPrefix+node)
		options.Shared = true
		options.UTC = schema.migrations.IsPortable()
		return schema.database.Open(options, size)
	}
	p.writing = open(postgres.SessionOptions{AdoptedSchema: schema.adopted}, writers+maxReaders) // the extra sessions are for resolveUnconfirmedCommit and sql.Conn
	p.reading = open(postgres.SessionOptions{AdoptedSchema: schema.adopted, Reads: true, Isolation: isolation}, maxReaders)
	p.sqlReading = sqldriver.NewPostgresPool(p.reading)
	p.readCommitted = open(postgres.SessionOptions{AdoptedSchema: schema.adopted, Reads: true, Loose: true}, maxReaders)
	p.internal = open(postgres.SessionOptions{Loose: true}, writers)
	p.grouping = open(postgres.SessionOptions{AdoptedSchema: schema.adopted, LockTimeout: groupLockTimeout}, 1)
	if p.tenancy.Name != "" {
		for _, db := range []*sql.DB{p.writing, p.reading, p.readCommitted, p.grouping} {
			p.tenancy.ApplyTo(db)
		}
	}
	name := presence.ApplicationName("*", presence.LeasedPrefix+node)
	p.periodic = schema.database.Open(postgres.SessionOptions{Name: name, Shared: true, Loose: true, LockTimeout: periodic.LockTimeout}, defaultWriters)
}

// close closes all pools, if they are open. No session may be in use.
func (p *modulePools) close() error {
	if p.writing == nil {
		return nil
	}
	err := errors.Join(p.periodic.Close(), p.grouping.Close(), p.reading.Close(), p.readCommitted.Close(), p.internal.Close(), p.writing.Close())
	p.writing, p.reading, p.readCommitted = nil, nil, nil
	return err
}

// withSession runs work with a session from pool, and then ends the session's transaction.
func withSession(ctx context.Context, pool *sql.DB, work func(*pgdriver.Session) error) error {
	conn, err := pool.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // Close only returns the session to the pool
	return pgdriver.WithSession(conn, func(session *pgdriver.Session) error {
		defer session.End()
		return work(session)
	})
}

// retryTimeout is the longest time for which work is retried after conflicts. A caller's earlier deadline shortens it.
const retryTimeout = 10 * time.Second

// conflictBackoff is the mean delay before a retry after a conflict.
var conflictBackoff = wake.Backoff{Min: time.Millisecond, Max: 250 * time.Millisecond}

// conflictRetrier runs a read or a write again when PostgreSQL has aborted it because of a conflict with another transaction.
type conflictRetrier struct {
	metric prometheus.Counter
	// retries counts the retried transactions for moduledb.DB.Stats, which cannot read the Prometheus counter.
	retries atomic.Int64
	// turns has an element while a single statement is retried, at the hash of its SQL.
	turns [64]chan struct{}
}

const (
	// maxTurnWait limits the wait for a turn, because the statement ahead may be waiting for the lock of another row.
	maxTurnWait = time.Second
	// quickAttempts is how often a statement is tried before it pauses in its turn.
	quickAttempts = 16
)

// run calls work until it ends without a conflict, or until retryDeadline. It never repeats a commit whose outcome is unknown.
//
// statement is empty unless work is that single write. Its retries then take turns instead of pausing. Above READ COMMITTED, each commit of
// a busy row aborts all statements that wait for the row. If they retried together, they would abort each other again.
func (r *conflictRetrier) run(ctx context.Context, statement string, work func() error) error {
	var turn chan struct{}
	if statement != "" {
		turn = r.turns[crc32.ChecksumIEEE([]byte(statement))%uint32(len(r.turns))]
	}
	deadline := retryDeadline(ctx)
	for attempt, hasTurn := 0, false; ; attempt++ {
		err := work()
		if _, unknown := errors.AsType[*unconfirmedCommitError](err); unknown || postgres.KindOf(err) != postgres.Conflict {
			return err
		}
		pause := conflictBackoff.Delay(attempt)
		wait := pause/2 + rand.N(pause)
		if time.Now().Add(wait).After(deadline) || ctx.Err() != nil {
			return err
		}
		r.countRetry()
		if hasTurn && attempt < quickAttempts {
			continue
		}
		if turn != nil && !hasTurn {
			wait = min(maxTurnWait, time.Until(deadline)/2)
		}
		select {
		case turn <- struct{}{}:
			hasTurn = true
			defer func() { <-turn }()
		case <-time.After(wait):
		case <-ctx.Done():
			return err
		}
	}
}

func (r *conflictRetrier) countRetry() {
	r.metric.Inc()
	r.retries.Add(1)
}

// retryDeadline returns the current time plus retryTimeout, or the deadline of ctx if that is earlier.
func retryDeadline(ctx context.Context) time.Time {
	deadline := time.Now().Add(retryTimeout)
	if end, ok := ctx.Deadline(); ok && end.Before(deadline) {
		return end
	}
	return deadline
}

// dollarParamsConn rewrites the ? parameters of each statement to $1, $2 and so on, as PostgreSQL requires.
type dollarParamsConn struct{ sqlconn.DBTX }

func (n dollarParamsConn) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return n.DBTX.ExecContext(ctx, toDollarParameters(query, len(args) > 0), args...)
}

func (n dollarParamsConn) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return n.DBTX.PrepareContext(ctx, toDollarParameters(query, true))
}

func (n dollarParamsConn) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return n.DBTX.QueryContext(ctx, toDollarParameters(query, len(args) > 0), args...)
}

func (n dollarParamsConn) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return n.DBTX.QueryRowContext(ctx, toDollarParameters(query, len(args) > 0), args...)
}

// combiningConn is the connection for the reads of moduledb.BindReadCommitted.
type combiningConn struct {
	dollarParamsConn
	periodic.Combiner
	indexes onlineindex.Builder
}

func (c combiningConn) IndexBuilder() onlineindex.Builder { return c.indexes }

// toDollarParameters rewrites ? parameters to $1, $2 and so on. It leaves a statement without arguments unchanged, because a question
// mark there can only be an operator.
func toDollarParameters(query string, hasArgs bool) string {
	if !hasArgs {
		return query
	}
	return sqlscan.ToDollarParameters(query)
}
