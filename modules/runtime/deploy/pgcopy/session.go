package pgcopy

import (
	"context"
	"database/sql"
	"encoding/json"

	"holon/modules/runtime/db/sqlscan"
)

// Enums has the values of the copied enums at some moment. Its zero value stands for the live ones.
//
// PostgreSQL refuses a new value until a commit, which a copy never gets. So the caller makes the copy again, with that value in it.
type Enums string

// Session imitates, within the copy's one transaction, the ends of transactions and of sessions.
type Session struct {
	// Committed are the values at the last Commit.
	Committed Enums

	tx    *sql.Tx
	names *names
	// settings is a JSON object with the settings of a new session.
	settings string
}

func newSession(ctx context.Context, tx *sql.Tx, n *names) (*Session, error) {
	s := &Session{tx: tx, names: n}
	const query = `SELECT json_object_agg(name, setting)::text FROM pg_settings
		WHERE source = 'session' AND name NOT IN ('transaction_isolation', 'transaction_read_only', 'transaction_deferrable')`
	return s, tx.QueryRowContext(ctx, query).Scan(&s.settings)
}

// selectCommit returns the statements that check the deferrable constraints and give them their initial modes, and the value for
// Session.Committed. $1 maps the name of each copy to that of its schema. SET CONSTRAINTS ALL would also apply to later constraints.
const selectCommit = `SELECT
	(SELECT concat('SET CONSTRAINTS ' || string_agg(name, ', ') || ' IMMEDIATE;',
			'SET CONSTRAINTS ' || string_agg(name, ', ') FILTER (WHERE condeferred) || ' DEFERRED;', 'SELECT')
		FROM pg_constraint JOIN pg_namespace n ON n.oid = connamespace, format('%I.%I', nspname, conname) AS name
		WHERE condeferrable AND $1::text::jsonb -> nspname IS NOT NULL),
	(SELECT coalesce(jsonb_object_agg(format('%I.%I', $1::text::jsonb ->> nspname, typname),
			ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = t.oid ORDER BY enumsortorder))::text, '')
		FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE typtype = 'e' AND $1::text::jsonb -> nspname IS NOT NULL)`

// Commit fails if a commit would, because of a deferred constraint.
func (s *Session) Commit(ctx context.Context) error {
	schemas := make(map[string]string)
	for _, schema := range s.names.schemas {
		schemas[schema.copy] = schema.name
	}
	encoded, _ := json.Marshal(schemas) // encoding strings cannot fail
	var checkConstraints string
	if err := s.tx.QueryRowContext(ctx, selectCommit, string(encoded)).Scan(&checkConstraints, &s.Committed); err != nil {
		return err
	}
	return exec(ctx, s.tx, checkConstraints)
}

// resetSession also removes what a rollback leaves, because a pooler passes the backend on.
const resetSession = `RESET ROLE; RESET ALL; DISCARD TEMP; SELECT pg_advisory_unlock_all();
	DO $$ BEGIN EXECUTE (SELECT concat(string_agg(format('DEALLOCATE %I;', name), '')) FROM pg_prepared_statements WHERE from_sql); END $$`

// Reset undoes what statements have done to the session. It must also follow the rollback of a failed statement.
func (s *Session) Reset(ctx context.Context) error {
	if err := exec(ctx, s.tx, resetSession); err != nil {
		return err
	}
	_, err := s.tx.ExecContext(ctx, `SELECT set_config(key, value, true) FROM json_each_text($1::text::json)`, s.settings)
	return err
}

// limitWaits restores the lock timeout, because a statement that waits for a live table makes others wait too.
func (s *Session) limitWaits(ctx context.Context) error {
	_, err := s.tx.ExecContext(ctx, `SELECT set_config('lock_timeout', $1::text::json ->> 'lock_timeout', true)`, s.settings)
	return err
}

// toleratingEnums lets a statement add a value to an enum that has it already.
func toleratingEnums(statement string) string {
	tokens := sqlscan.NestedTokens(statement)
	for i := len(tokens) - 1; i >= 2; i-- { // from the end, so that the offsets stay right
		value := tokens[i]
		if (sqlscan.Words{tokens[i-2].Text, tokens[i-1].Text}).Begins("ADD VALUE") && value.Text[0] == '\'' {
			statement = statement[:value.Start] + " IF NOT EXISTS " + statement[value.Start:]
		}
	}
	return statement
}
