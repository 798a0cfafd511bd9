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
	statementTimeout = 15 * time.Second
	lockTimeout      = 5 * time.Second
	idleTimeout      = 30 * time.Second
	connectTimeout   = 5 * time.Second
	// lateAnswer is how long after the end of a statement the server may still be silent.
	lateAnswer = 5 * time.Second
)

// shared is the pool of a node, which is made when it is first used.
type shared struct {
	limit int
	once  sync.Once
	pool  *pgdriver.Pool
}

// WithConnections returns the same database with a pool of its own, of at most n connections; 0 for the default.
func (c Config) WithConnections(n int) Config {
	c.shared = &shared{limit: n}
	return c
}

// WithStatementTimeout returns the same database with a pool of its own, in which a statement may run for d; 0 for the default of 15 s.
// A write waits 5 s longer than that for a synchronous standby, and at least 20 s.
func (c Config) WithStatementTimeout(d time.Duration) Config {
	c.statement, c.silence = cmp.Or(d, statementTimeout), max(d, statementTimeout)+lateAnswer
	return c.WithConnections(c.shared.limit)
}

// Connections returns how many connections of the shared pool are in use or waited for, and how many it may open.
func (c Config) Connections() (used, limit int) { return c.poolOf(Role{Shared: true}, 0).Use() }

// Role is what a session is for. It decides how its statements stand to those of others.
type Role struct {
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
func (c Config) Open(r Role, size int) *sql.DB {
	settings := pgdriver.Settings{Schema: r.Schema, OnlySchema: r.OnlySchema, Name: r.Name, Lock: r.LockTimeout, Scans: r.Patient}
	if !r.Patient {
		settings.Statement, settings.Lock, settings.IdleInTransaction = c.statement, cmp.Or(r.LockTimeout, lockTimeout), idleTimeout
	}
	db := c.poolOf(r, size).Open(pgdriver.Role{Settings: settings, Reads: r.Reads, Loose: r.Loose, UTC: r.UTC})
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	if !r.Shared {
		db.SetConnMaxIdleTime(5 * time.Minute)
	}
	return db
}

func (c Config) poolOf(r Role, size int) *pgdriver.Pool {
	config := pgdriver.Config{Server: c.pgx, BeforeConnect: c.renewPassword, Failed: see, Silence: c.silence}
	if r.Shared {
		c.shared.once.Do(func() {
			config.Limit = c.shared.limit
			c.shared.pool = pgdriver.NewPool(config)
		})
		return c.shared.pool
	}
	if config.Limit, config.Private = size, true; size < 1 { // which is no limit to database/sql
		config.Limit = math.MaxInt
	}
	if r.Patient {
		config.Silence = 0
	}
	return pgdriver.NewPool(config)
}
