package postgres

import (
	"cmp"
	"database/sql"
	"math"
	"sync"
	"time"

	"holon/modules/storage/internal/pgdriver"
)

// Limits of a session, which the server keeps: a statement that hangs, or a lock that is not given back, ends as an error.
const (
	defaultStatementTimeout  = 15 * time.Second
	defaultLockTimeout       = 5 * time.Second
	idleInTransactionTimeout = 30 * time.Second
	defaultConnectTimeout    = 5 * time.Second
	// responseGrace is how long after the end of a statement the server may still be silent.
	responseGrace = 5 * time.Second
)

// sharedPool is the pool of a node, which is made when it is first used.
type sharedPool struct {
	limit int
	once  sync.Once
	pool  *pgdriver.Pool
}

// WithConnections returns the same database with a pool of its own, of at most n connections; 0 for the default.
func (c Config) WithConnections(n int) Config {
	c.sharedPool = &sharedPool{limit: n}
	return c
}

// WithStatementTimeout returns the same database with a pool of its own, in which a statement may run for d; 0 for the default of 15 s.
// A write waits 5 s longer than that for a synchronous standby, and at least 20 s.
func (c Config) WithStatementTimeout(d time.Duration) Config {
	c.statementTimeout, c.responseTimeout = cmp.Or(d, defaultStatementTimeout), max(d, defaultStatementTimeout)+responseGrace
	return c.WithConnections(c.sharedPool.limit)
}

// Connections returns how many connections of the shared pool are in use or waited for, and how many it may open.
func (c Config) Connections() (used, limit int) {
	return c.poolFor(SessionOptions{Shared: true}, 0).Use()
}

// SessionOptions is what a session is for. It decides how its statements stand to those of others.
type SessionOptions struct {
	// Schema is where tables without a schema are looked for first; empty for only the server's default.
	Schema string
	// Name is shown in pg_stat_activity.
	Name string
	// Reads refuses writes. Loose statements see what was committed when they began, and have no place in the one order that
	// all other statements are in.
	Reads, Loose bool
	// Patient sessions have no time limits, as migrations need it.
	Patient bool
	// LockTimeout is how long a statement waits for a lock, also in a patient session; 0 for the default.
	LockTimeout time.Duration
	// Shared sessions borrow a connection for each transaction, from the pool that a Config and its copies have in common.
	Shared bool
	// OnlySchema has names looked for in Schema alone, which also hides extensions.
	OnlySchema bool
	// UTC has times returned in UTC, and not in the local time zone.
	UTC bool
}

// Open returns a pool of sessions, which connects when it is used. Unless the role is shared, each of the size sessions has a connection
// of its own. Behind a pooler, what is set on a session lasts no longer than its transaction.
func (c Config) Open(options SessionOptions, size int) *sql.DB {
	settings := pgdriver.Settings{Schema: options.Schema, OnlySchema: options.OnlySchema, Name: options.Name, Lock: options.LockTimeout, Scans: options.Patient}
	if !options.Patient {
		settings.Statement, settings.Lock, settings.IdleInTransaction = c.statementTimeout, cmp.Or(options.LockTimeout, defaultLockTimeout), idleInTransactionTimeout
	}
	db := c.poolFor(options, size).Open(pgdriver.Role{Settings: settings, Reads: options.Reads, Loose: options.Loose, UTC: options.UTC})
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	if !options.Shared {
		db.SetConnMaxIdleTime(5 * time.Minute)
	}
	return db
}

func (c Config) poolFor(options SessionOptions, size int) *pgdriver.Pool {
	config := pgdriver.Config{Server: c.pgx, BeforeConnect: c.reloadPassword, Failed: recordError, Silence: c.responseTimeout}
	if options.Shared {
		c.sharedPool.once.Do(func() {
			config.Limit = c.sharedPool.limit
			c.sharedPool.pool = pgdriver.NewPool(config)
		})
		return c.sharedPool.pool
	}
	if config.Limit, config.Private = size, true; size < 1 { // which is no limit to database/sql
		config.Limit = math.MaxInt
	}
	if options.Patient {
		config.Silence = 0
	}
	return pgdriver.NewPool(config)
}
