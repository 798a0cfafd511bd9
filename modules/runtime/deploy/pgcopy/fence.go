package pgcopy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/runtime/db/sqlscan"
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

// checkInAdvance refuses a statement after which the others would run on the live data. It also refuses one that would build statements
// from the catalog of all schemas, and so for the originals too.
func checkInAdvance(statement string, schemas []string) error {
	words := sqlscan.NestedWordsOf(statement)
	if words.Begins("COMMIT", "END", "ROLLBACK", "ABORT") && !words.Has("TO") || words.Begins("PREPARE TRANSACTION") {
		return fmt.Errorf("%w: it ends the transaction", ErrLeavesCopy)
	}
	namesSchema := words.Has("current_schema", ":: regclass") || words.Has(schemas...)
	if words.Begins("DO") && words.Has("LOOP") && words.Has("EXECUTE") && readsCatalog(words) && !namesSchema {
		return fmt.Errorf("%w: it loops over the catalog beyond the module's schema", ErrLeavesCopy)
	}
	return nil
}

func readsCatalog(statement sqlscan.Words) bool {
	for rest := range statement.After("FROM", "JOIN") {
		if len(rest) > 0 && (rest[0] == "information_schema" || strings.HasPrefix(rest[0], "pg_")) {
			return true
		}
	}
	return false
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

// check returns an error if the transaction has locked or changed a live relation. A new row, as from an audit trigger, blocks nobody
// if each unique key of its table has a generated value.
func (f *fence) check(ctx context.Context) error {
	query := `SELECT coalesce(min(name), '') FROM pg_locks JOIN ` + f.schema + `.live ON id = relation WHERE pid = pg_backend_pid()
		AND (mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')
			OR pg_stat_get_xact_tuples_updated(id) + pg_stat_get_xact_tuples_deleted(id) > changes
			OR mode = 'RowExclusiveLock' AND EXISTS (SELECT FROM pg_index WHERE indrelid = id AND indisunique AND NOT EXISTS (
				SELECT FROM pg_attribute WHERE attrelid = id AND attnum = ANY(indkey) AND (atthasdef OR attidentity <> ''))))`
	var name string
	if err := f.tx.QueryRowContext(ctx, query).Scan(&name); err != nil || name == "" {
		return err
	}
	return fmt.Errorf("%w: it changes %s", ErrLeavesCopy, name)
}

// explain adds [ErrLeavesCopy] to the error of a statement that may have failed only because the originals exist too, or because its
// kind of object is not copied.
func explain(err error, statement string) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return err
	}
	words := sqlscan.NestedWordsOf(statement)
	concernsOriginal := strings.Contains(e.Message+e.Detail, livePrefix) || e.Code == codeSetsLiveSequence
	isOnLiveObject := words.Begins("ALTER", "DROP") && words[1:].Begins("EXTENSION", "PUBLICATION", "COLLATION", "AGGREGATE", "OPERATOR", "TEXT")
	if concernsOriginal || isOnLiveObject || readsCatalog(words) {
		return fmt.Errorf("%w: %w", ErrLeavesCopy, err)
	}
	return err
}
