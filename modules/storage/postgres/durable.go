package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// A commit waits for the synchronous standby after the primary has it on disk. If that wait is cancelled, or the primary restarts, every
// session sees the commit, although a failover would lose it. So a transaction can rely on what it has read only when a later commit of
// its own was confirmed: the standby gets commits in order. PostgreSQL waits only for transactions that have written something.

// errUnconfirmed is the error of a commit whose wait for the standby was cancelled. The server reports success for it, with a warning.
var errUnconfirmed = errors.New("the primary has committed, but its synchronous standby has not confirmed that")

// durability is what a connection knows of its present or last transaction.
type durability struct {
	// changed says that a statement has changed rows, and cancelled that the wait of the commit was cancelled.
	changed, cancelled bool
	// confirmed says that the commit has left nothing to wait for.
	confirmed bool
}

func durabilityOf(conn *pgconn.PgConn) *durability {
	const key = "holon.durability"
	d, has := conn.CustomData()[key].(*durability)
	if !has {
		d = &durability{}
		conn.CustomData()[key] = d
	}
	return d
}

// noteResult notes a statement that has changed rows. One that hides its changes, as in a WITH, costs a needless Confirm.
func noteResult(conn *pgconn.PgConn, tag pgconn.CommandTag) {
	if (tag.Insert() || tag.Update() || tag.Delete()) && tag.RowsAffected() > 0 {
		durabilityOf(conn).changed = true
	}
}

// noteWarning notes a cancelled wait. The warning has no code of its own, and its text is in the server's language.
func noteWarning(conn *pgconn.PgConn, n *pgconn.Notice) {
	if n.File == "syncrep.c" {
		durabilityOf(conn).cancelled = true
	}
}

// confirm is the smallest transaction that waits for the standby: a shared lock on a row goes into the write-ahead log, and is in nobody's
// way. On a server without a synchronous standby it writes nothing.
const confirm = `BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE;
	SELECT FROM holon_store WHERE current_setting('synchronous_standby_names') <> '' FOR KEY SHARE; COMMIT`

// Confirm rolls back a transaction that is still open, and returns when the synchronous standby, if there is one, has all that the session
// has seen. It costs nothing after a Commit of changes, or when the transaction had no statement. The session's schema must be a module's.
// After an error the connection must be closed.
func (s Session) Confirm(ctx context.Context) error {
	return s.wire(func(conn *pgx.Conn, e *eager) error {
		d, statements := durabilityOf(conn.PgConn()), confirm
		if e.release() || d.confirmed {
			return nil
		}
		if conn.PgConn().TxStatus() != idle {
			statements = "ROLLBACK; " + confirm
		}
		*d = durability{}
		err := conn.PgConn().Exec(ctx, statements).Close()
		if err == nil && d.cancelled {
			err = errUnconfirmed
		}
		if err != nil {
			return fmt.Errorf("wait for the standby to have what was read: %w", err)
		}
		return nil
	})
}

// commitSynchronously has a new session's commits wait for the disk and for the synchronous standby, whatever the default of the server,
// the database or the role is. A setting that does so already is kept, and set too: a reload of the server's settings must not lower it.
func commitSynchronously(ctx context.Context, conn *pgconn.PgConn) error {
	return conn.Exec(ctx, `SELECT set_config('synchronous_commit', CASE WHEN now IN ('off', 'local') THEN 'on' ELSE now END, false)
		FROM current_setting('synchronous_commit') AS now`).Close()
}
