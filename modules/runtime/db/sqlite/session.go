package sqlite

import (
	"context"
	"fmt"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/sqlrows"
)

// session keeps the writes that share SQLite's write connection from affecting each other.
type session struct {
	conn *sqlconn.Pinned
	// prepared is conn with a cache of prepared statements. It serves the module's *sql.DB.
	prepared sqldriver.Conn
	// separatesWrites is true if each write has its own transaction. That is so unless the module declares modules.SharedCommits, and also if
	// one write can fail a whole transaction, by a deferred foreign key or a ROLLBACK. It never becomes false again.
	separatesWrites bool
}

func (s *session) SQLConn() sqldriver.Conn { return s.prepared }

// readSchema sets separatesWrites if a table or a trigger needs it.
func (s *session) readSchema(ctx context.Context) error {
	var definition string
	return sqlrows.ForEach(ctx, s.conn, `SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL`, nil, []any{&definition}, func() {
		s.separatesWrites = s.separatesWrites || sqldriver.CanFailTransaction(definition)
	})
}

// CleanUpAfter removes the temporary tables and the settings that a write function has made through tx.
func (s *session) CleanUpAfter(ctx context.Context, tx *sqldriver.StoreTx) error {
	s.separatesWrites = s.separatesWrites || tx.CanFailTransaction
	if !tx.ChangedSession {
		return nil
	}
	var script, kind, name string
	for _, pragma := range sqldriver.SessionPragmas {
		script += "PRAGMA " + pragma + " = OFF;"
	}
	const selectTemporary = `SELECT type, name FROM sqlite_temp_schema WHERE type <> 'index' AND name <> 'sqlite_sequence'
		AND NOT (type = 'trigger' AND name GLOB '` + owntables.Prefix + `*') ORDER BY rowid DESC` // those enforce the policies
	err := sqlrows.ForEach(ctx, s.conn, selectTemporary, nil, []any{&kind, &name}, func() {
		script += fmt.Sprintf("DROP %s IF EXISTS temp.%s;", kind, sqlconn.QuoteName(name))
	})
	if err == nil {
		_, err = s.conn.ExecContext(ctx, script)
	}
	return err
}
