package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

// Limits of a session, which the server keeps: a statement that hangs, or a lock that is not given back, ends as an error.
const (
	statementTimeout = 15 * time.Second
	lockTimeout      = 5 * time.Second
	idleTimeout      = 30 * time.Second
	connectTimeout   = 5 * time.Second
	// silence is how long the server may take to say anything. A statement has ended by then.
	silence = statementTimeout + 5*time.Second
)

// shared is the pool of a node.
type shared struct{ limit int }

// WithConnections returns the same database with a pool of its own, of at most n connections; 0 for the default.
func (c Config) WithConnections(n int) Config {
	c.shared = &shared{limit: n}
	return c
}

// Role is what a session is for. It decides how its statements stand to those of others.
type Role struct {
	// Schema is where tables without a schema are looked for; empty for the server's default.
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
}

// Open returns a pool of sessions, which connects when it is used.
func (c Config) Open(r Role, size int) *sql.DB {
	config := c.pgx.Copy()
	config.Tracer, config.OnNotice = tracer{}, noteWarning
	silence := c.silence
	if r.Patient {
		silence = 0
	}
	config.AfterNetConnect = func(_ context.Context, _ *pgconn.Config, conn net.Conn) (net.Conn, error) {
		return &eager{Conn: conn, silence: silence}, nil
	}
	// Of several servers in the address it is the one that takes writes. What target_session_attrs=read-write asks would refuse sessions
	// that only read.
	config.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsPrimary
	p := config.RuntimeParams
	if r.Schema != "" {
		p["search_path"] = `"` + strings.ReplaceAll(r.Schema, `"`, `""`) + `"`
	}
	p["application_name"] = r.Name
	p["default_transaction_isolation"] = "serializable"
	// A plan that reads all of a small table locks all of it for the one order, and its neighbours have to run again.
	p["enable_seqscan"] = "off"
	// The price that keeps it from such a plan would have it compile the statements that have no other, for 100 ms each.
	p["jit"] = "off"
	if r.Loose {
		p["default_transaction_isolation"] = "read committed"
		delete(p, "enable_seqscan")
	}
	if r.Reads {
		p["default_transaction_read_only"] = "on"
	} else {
		p["client_min_messages"] = "warning" // for noteWarning
		config.AfterConnect = commitSynchronously
	}
	if !r.Patient {
		p["statement_timeout"] = fmt.Sprint(statementTimeout.Milliseconds())
		p["lock_timeout"] = fmt.Sprint(lockTimeout.Milliseconds())
		p["idle_in_transaction_session_timeout"] = fmt.Sprint(idleTimeout.Milliseconds())
	}
	if r.LockTimeout > 0 {
		p["lock_timeout"] = fmt.Sprint(r.LockTimeout.Milliseconds())
	}
	db := stdlib.OpenDB(*config, stdlib.OptionBeforeConnect(c.renewPassword))
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	db.SetConnMaxIdleTime(5 * time.Minute)
	return db
}
