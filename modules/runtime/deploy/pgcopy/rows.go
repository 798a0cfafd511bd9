package pgcopy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"holon/modules/runtime/db/sqlconn"
)

// selectInserts builds an INSERT for each table in $1, whose copy has the name in $2. A value passes through text if its type has a copy.
const selectInserts = `SELECT coalesce(string_agg(statement, ', '), '') FROM (
	SELECT format('holon_%s AS (INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM ONLY %s)', id, name,
		string_agg(quote_ident(source.attname), ', '),
		string_agg(concat(quote_ident(source.attname), '::text::' || nullif(target.atttypid, source.atttypid)::regtype), ', '),
		id::regclass) AS statement
	FROM unnest($1::bigint[], $2::text[]) AS tables (id, name) JOIN pg_attribute source ON source.attrelid = id::oid
		JOIN pg_attribute target ON target.attrelid = to_regclass(name) AND target.attname = source.attname
	WHERE target.attnum > 0 AND target.attgenerated = '' GROUP BY id, name) AS inserts`

// copyRows fills the copies of some tables. It uses one statement, so that all rows come from one snapshot. scratch is for [SeeingAllRows].
func copyRows(ctx context.Context, tx *sql.Tx, n *names, scratch string, tables []relation) error {
	ids, copies := n.copiesOf(tables)
	var inserts string
	if err := tx.QueryRowContext(ctx, selectInserts, ids, copies).Scan(&inserts); err != nil || inserts == "" {
		return err
	}
	_, err := SeeingAllRows(ctx, tx, scratch, `WITH `+inserts+` SELECT ''`)
	return err
}

// copySequences gives the copies of the sequences among some relations their live values.
func copySequences(ctx context.Context, tx *sql.Tx, n *names, relations []relation) error {
	const selectScript = `SELECT concat(string_agg(format('SELECT setval(to_regclass(%L), last_value, is_called) FROM %s;', name, id::regclass), ''),
			'SELECT')
		FROM unnest($1::bigint[], $2::text[]) AS relations (id, name) JOIN pg_class ON oid = id::oid
		WHERE relkind = 'S' AND has_table_privilege(oid, 'SELECT') AND has_schema_privilege(relnamespace, 'USAGE')`
	ids, copies := n.copiesOf(relations)
	var script string
	if err := tx.QueryRowContext(ctx, selectScript, ids, copies).Scan(&script); err != nil {
		return err
	}
	return exec(ctx, tx, script)
}

// runInCascade runs the query %[2]s in a trigger that a foreign key's action fires, and leaves "=" and its result in the setting
// holon.result. %[1]s is a name for the table and the function that this takes.
const runInCascade = `CREATE TABLE %[1]s (id int PRIMARY KEY, parent int REFERENCES %[1]s ON DELETE CASCADE, query text);
	CREATE FUNCTION %[1]s() RETURNS trigger LANGUAGE plpgsql SET row_security = off AS $$
	DECLARE result text;
	BEGIN
		EXECUTE OLD.query INTO result;
		PERFORM set_config('holon.result', '=' || result, true);
		RETURN OLD;
	END $$;
	CREATE TRIGGER run BEFORE DELETE ON %[1]s FOR EACH ROW WHEN (OLD.id = 2) EXECUTE FUNCTION %[1]s();
	INSERT INTO %[1]s VALUES (1, NULL, NULL), (2, 1, %[2]s);
	SELECT set_config('holon.result', '', true);
	DELETE FROM %[1]s WHERE id = 1;
	DROP TABLE %[1]s;
	DROP FUNCTION %[1]s`

// SeeingAllRows runs a query on all rows of the tables that the role owns, even if they have FORCE ROW LEVEL SECURITY. It fails if a policy
// would still hide rows. The query must return one value, which is not NULL. The role must be able to create a table in the schema scratch.
//
// The owner could also lift FORCE, but that would lock the table against all readers until tx ends. So the query runs within the action of
// a foreign key, where PostgreSQL does not apply FORCE.
func SeeingAllRows(ctx context.Context, tx sqlconn.DBTX, scratch, query string) (result string, err error) {
	name := sqlconn.QuoteName(scratch) + "." + uniqueName("holon_all_rows_")
	if _, err := tx.ExecContext(ctx, fmt.Sprintf(runInCascade, name, sqlconn.QuoteText(query))); err != nil {
		return "", err
	}
	if err := tx.QueryRowContext(ctx, `SELECT current_setting('holon.result')`).Scan(&result); err != nil {
		return "", err
	}
	result, hasRun := strings.CutPrefix(result, "=")
	if !hasRun {
		return "", errors.New("the session runs no triggers: set session_replication_role to origin")
	}
	return result, nil
}
