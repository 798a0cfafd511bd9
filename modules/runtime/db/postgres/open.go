package postgres

import (
	"cmp"
	"database/sql"
	"math"
	"sync"
	"time"

	"holon/modules/runtime/db/pg/pgdriver"
)

// The timeouts of a session. They turn a hanging statement, a lock that is never released or an unreachable server into an error.
const (
	defaultStatementTimeout  = 15 * time.Second
	defaultLockTimeout       = 5 * time.Second
	idleInTransactionTimeout = 30 * time.Second
	defaultConnectTimeout    = 5 * time.Second
	// responseGrace is how much longer than the statement timeout the client waits for the server's response.
	responseGrace = 5 * time.Second
)

// sharedPool is the connection pool that the modules of a node share. It is created on first use.
type sharedPool struct {
	limit int
	once  sync.Once
	pool  *pgdriver.Pool
}

// WithConnections returns a copy of c with a new connection pool for all modules of the node. The pool has at most maxConns
// connections, and 0 selects the default.
func (c Config) WithConnections(maxConns int) Config {
	c.sharedPool = &sharedPool{limit: maxConns}
	return c
}

// WithStatementTimeout returns a copy of c that limits each statement to timeout. 0 selects the default of 15 s. The copy has a new
// connection pool. A write waits for a synchronous standby for timeout plus 5 s, but for at least 20 s.
func (c Config) WithStatementTimeout(timeout time.Duration) Config {
	c.statementTimeout, c.responseTimeout = cmp.Or(timeout, defaultStatementTimeout), max(timeout, defaultStatementTimeout)+responseGrace
	return c.WithConnections(c.sharedPool.limit)
}

// Connections returns how many connections of the node-wide pool are in use or being waited for, and the pool's limit.
func (c Config) Connections() (used, limit int) {
	return c.poolFor(SessionOptions{Shared: true}, 0).Usage()
}

// SessionOptions configures the sessions of a pool: their schema, isolation level and timeouts.
type SessionOptions struct {
	// Schema comes first in the search path. If it is empty, the server's default search path applies.
	Schema string
	// Name identifies the sessions in PostgreSQL's view pg_stat_activity.
	Name string
	// Reads makes the sessions read-only. Loose selects the isolation level READ COMMITTED instead of SERIALIZABLE. Each statement
	// then sees the data that was committed when it began.
	Reads, Loose bool
	// Isolation, if it is set, replaces SERIALIZABLE.
	Isolation sql.IsolationLevel
	// Patient turns off the timeouts for statements and idle transactions, so that a migration can run for any length of time. Unless
	// Shared is set, it also turns off the timeout for responses.
	Patient bool
	// LockTimeout is how long a statement waits for a lock. It applies even if the option Patient has turned off the other timeouts. 0
	// selects the default, which with Patient is no limit.
	LockTimeout time.Duration
	// Shared makes the sessions use the connection pool of the whole node. A session then borrows a connection for each transaction,
	// instead of keeping its own. A Config and its copies use the same pool.
	//
	// This option is unrelated to moduledb.DB.Shared.
	Shared bool
	// OnlySchema limits the search path to Schema, which also hides extensions.
	OnlySchema bool
	// AdoptedSchema, if it is set, comes before Schema in the search path.
	AdoptedSchema string
	// UTC makes queries return times in UTC instead of the local time zone.
	UTC bool
	// AllRows makes a statement fail if row-level security would hide rows from it. It cannot be combined with Shared.
	AllRows bool
}

// Open returns a pool of at most maxSessions sessions, which connects on first use. Unless options.Shared is set, each session has its own
// connection. Behind a pooler such as PgBouncer, a setting made on a session lasts only for its transaction.
func (c Config) Open(options SessionOptions, maxSessions int) *sql.DB {
	isModuleRead := options.Reads && !options.Loose
	settings := pgdriver.Settings{
		Schema: options.Schema, AdoptedSchema: options.AdoptedSchema, OnlySchema: options.OnlySchema, ApplicationName: options.Name,
		LockTimeout: options.LockTimeout, AllowSeqScan: options.Patient || isModuleRead, AllRows: options.AllRows,
	}
	if !options.Patient {
		settings.StatementTimeout, settings.IdleInTransactionTimeout = c.statementTimeout, idleInTransactionTimeout
		settings.LockTimeout = cmp.Or(options.LockTimeout, defaultLockTimeout)
	}
	db := c.poolFor(options, maxSessions).Open(pgdriver.SessionConfig{
		Settings: settings, ReadOnly: options.Reads, ReadCommitted: options.Loose, Isolation: options.Isolation, UTC: options.UTC,
	})
	db.SetMaxOpenConns(maxSessions)
	db.SetMaxIdleConns(maxSessions)
	if !options.Shared {
		db.SetConnMaxIdleTime(5 * time.Minute)
	}
	return db
}

// poolFor returns the node-wide connection pool if options.Shared is set, and otherwise a new pool of the given size.
func (c Config) poolFor(options SessionOptions, size int) *pgdriver.Pool {
	config := pgdriver.Config{Server: c.pgx, BeforeConnect: c.reloadPassword, OnError: recordError, ResponseTimeout: c.responseTimeout}
	if options.Shared {
		c.sharedPool.once.Do(func() {
			config.MaxConns = c.sharedPool.limit
			c.sharedPool.pool = pgdriver.NewPool(config)
		})
		return c.sharedPool.pool
	}
	if config.MaxConns, config.Dedicated = size, true; size < 1 { // as in database/sql, such a size means no limit
		config.MaxConns = math.MaxInt
	}
	if options.Patient {
		config.ResponseTimeout = 0
	}
	return pgdriver.NewPool(config)
}
