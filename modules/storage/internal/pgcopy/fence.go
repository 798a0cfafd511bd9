package pgcopy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/storage/internal/sqlscan"
)

// ErrLeavesCopy means that a statement cannot be tried on a copy. It may be right on the live data.
var ErrLeavesCopy = errors.New("it would not stay within a copy")

// fence keeps SQL from changing live data for good, and from blocking it for longer than one statement.
type fence struct {
	tx *sql.Tx
	// schema has the objects of createFence.
	schema string
}

// createFence lists the live relations in a new schema. Its function setval refuses them, because no rollback undoes that call. A COMMIT
// reads the cursor, and so fails.
const createFence = `DECLARE holon_no_commit CURSOR WITH HOLD FOR SELECT ln(random() * 0);
	SET LOCAL jit = off;
	CREATE SCHEMA %[1]s;
	CREATE TABLE %[1]s.live AS SELECT oid AS id, format('%%s.%%I', relnamespace::regnamespace, relname) AS name,
			pg_stat_get_xact_tuples_updated(oid) + pg_stat_get_xact_tuples_deleted(oid) AS changes
		FROM pg_class WHERE relnamespace NOT IN ('pg_catalog'::regnamespace, 'pg_toast'::regnamespace, '%[1]s'::regnamespace);
	CREATE FUNCTION %[1]s.setval(regclass, bigint, boolean = true) RETURNS bigint STRICT LANGUAGE plpgsql AS $$
	BEGIN
		IF $1 IN (SELECT id FROM %[1]s.live) THEN
			RAISE 'it sets a live sequence' USING ERRCODE = '` + codeSetsLiveSequence + `';
		END IF;
		RETURN pg_catalog.setval($1, $2, $3);
	END $$;
	GRANT USAGE ON SCHEMA %[1]s TO PUBLIC;
	GRANT SELECT ON %[1]s.live TO PUBLIC`

const codeSetsLiveSequence = "HL001"

func newFence(ctx context.Context, tx *sql.Tx) (*fence, error) {
	f := &fence{tx: tx, schema: uniqueName(copyPrefix)}
	return f, exec(ctx, tx, fmt.Sprintf(createFence, f.schema))
}

// endsTransaction reports whether the statements after this one would run on the live data.
func endsTransaction(statement sqlscan.Words) bool {
	return statement.Begins("COMMIT", "END", "ROLLBACK", "ABORT", "PREPARE TRANSACTION") && !statement.Has("TO")
}

// guardSequences makes a statement call the fence's setval.
func (f *fence) guardSequences(statement string) string {
	tokens := sqlscan.NestedTokens(statement)
	for i := len(tokens) - 2; i >= 0; i-- { // from the end, so that the offsets stay right
		if sqlscan.Name(tokens[i].Text) != "setval" || tokens[i+1].Text != "(" {
			continue
		}
		first := tokens[i]
		if i >= 2 && tokens[i-1].Text == "." {
			first = tokens[i-2]
		}
		statement = statement[:first.Start] + f.schema + "." + statement[tokens[i].Start:]
	}
	return statement
}

// check returns an error if the transaction has locked or changed a live relation. A new row blocks nobody, as one from an audit trigger.
func (f *fence) check(ctx context.Context) error {
	query := `SELECT coalesce(min(name), '') FROM pg_locks JOIN ` + f.schema + `.live ON id = relation WHERE pid = pg_backend_pid()
		AND (mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')
			OR pg_stat_get_xact_tuples_updated(id) + pg_stat_get_xact_tuples_deleted(id) > changes)`
	var name string
	if err := f.tx.QueryRowContext(ctx, query).Scan(&name); err != nil || name == "" {
		return err
	}
	return fmt.Errorf("%w: it changes %s", ErrLeavesCopy, name)
}

// explain adds [ErrLeavesCopy] to the error of a statement that has failed only because the originals exist too.
func (f *fence) explain(err error) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return err
	}
	concernsOriginal := strings.Contains(e.Message+e.Detail, livePrefix)
	if concernsOriginal || e.Code == codeSetsLiveSequence {
		return fmt.Errorf("%w: %w", ErrLeavesCopy, err)
	}
	return err
}
