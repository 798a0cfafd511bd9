package eventlog

import (
	"context"
	"database/sql"
	"fmt"

	"holon/modules/runtime/db/sqlconn"
)

// logSQL lists the SQL statements of the event log. inletSQL lists the statements for messages from brokers and webhooks. Each
// statement is declared in the file that uses it.
var logSQL, inletSQL statementSet

// perEngineSQL is the text of an SQL statement for each engine. The text is empty for an engine that does not use the statement.
type perEngineSQL struct{ sqlite, postgres string }

// statementSet lists statements that are prepared together. It changes only while the package is initialized.
type statementSet []*perEngineSQL

// addPerEngine declares a statement whose text differs between the engines.
func (set *statementSet) addPerEngine(sqlite, postgres string) *perEngineSQL {
	s := &perEngineSQL{sqlite: sqlite, postgres: postgres}
	*set = append(*set, s)
	return s
}

// addForBothEngines declares a statement with the same text on both engines.
func (set *statementSet) addForBothEngines(text string) *perEngineSQL {
	return set.addPerEngine(text, text)
}

// addForSQLite declares a statement that only SQLite uses.
func (set *statementSet) addForSQLite(text string) *perEngineSQL { return set.addPerEngine(text, "") }

// addForPostgres declares a statement that only PostgreSQL uses.
func (set *statementSet) addForPostgres(text string) *perEngineSQL { return set.addPerEngine("", text) }

// prepareAll prepares the statements for the engine of db on conn.
func (set *statementSet) prepareAll(ctx context.Context, conn sqlconn.DBTX, db *database) (q preparedStatements, err error) {
	q = make(preparedStatements, len(*set))
	for _, s := range *set {
		text := s.sqlite
		if db.onPostgres {
			text = s.postgres
		}
		if text == "" {
			continue
		}
		if q[s], err = conn.PrepareContext(ctx, db.qualify(text)); err != nil {
			return nil, fmt.Errorf("prepare %s: %w", text, err)
		}
	}
	return q, nil
}

// preparedStatements maps each declared statement to its prepared form, either on one writing connection or on the pool of read-only
// connections.
type preparedStatements map[*perEngineSQL]*sql.Stmt

// exec runs a statement whose result is not needed.
func (q preparedStatements) exec(ctx context.Context, s *perEngineSQL, args ...any) error {
	_, err := q[s].ExecContext(ctx, args...)
	return err
}

// execRowsAffected runs a statement, and returns the number of rows that it has changed.
func (q preparedStatements) execRowsAffected(ctx context.Context, s *perEngineSQL, args ...any) (int64, error) {
	result, err := q[s].ExecContext(ctx, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}
