package dbcopy

import (
	"context"
	"fmt"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/deploy/pgcopy"
)

// forcedTables are the quoted names of the role's own tables whose policies apply to the role, because they have FORCE ROW LEVEL SECURITY.
type forcedTables []string

func readForcedTables(ctx context.Context, tx sqlconn.DBTX) (tables forcedTables, err error) {
	const query = `SELECT quote_ident(relname) FROM pg_class WHERE relnamespace = to_regnamespace(quote_ident(current_schema()))
		AND relforcerowsecurity AND pg_has_role(relowner, 'USAGE') AND row_security_active(oid) ORDER BY 1`
	var name string
	err = sqlrows.ForEach(ctx, tx, query, nil, []any{&name}, func() { tables = append(tables, name) })
	return tables, err
}

// withoutForce lets work see and write all rows in tx. No other session ever sees the tables without FORCE, but each waits for them until tx
// ends. So no node may be using the schema.
func withoutForce(ctx context.Context, tx sqlconn.DBTX, work func() error) error {
	tables, err := readForcedTables(ctx, tx)
	if err != nil {
		return err
	}
	if err := tables.execForEach(ctx, tx, `ALTER TABLE %s NO FORCE ROW LEVEL SECURITY`); err != nil {
		return err
	}
	if err := work(); err != nil {
		return err
	}
	return tables.execForEach(ctx, tx, `ALTER TABLE %s FORCE ROW LEVEL SECURITY`)
}

// shadowForcedTables lets the rest of tx read all rows while nodes use the schema. It hides each forced table behind a temporary copy.
func shadowForcedTables(ctx context.Context, tx sqlconn.DBTX, schema string) error {
	tables, err := readForcedTables(ctx, tx)
	if err != nil || len(tables) == 0 {
		return err
	}
	var inserts []string
	for i, table := range tables {
		original := quoteName(schema) + "." + table
		if _, err := tx.ExecContext(ctx, `CREATE TEMP TABLE `+table+` (LIKE `+original+`) ON COMMIT DROP`); err != nil {
			return err
		}
		inserts = append(inserts, fmt.Sprintf(`holon_%d AS (INSERT INTO pg_temp.%s SELECT * FROM %s)`, i, table, original))
	}
	if _, err := pgcopy.SeeingAllRows(ctx, tx, schema, `WITH `+strings.Join(inserts, ", ")+` SELECT ''`); err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, `SELECT set_config('search_path', 'pg_temp, ' || current_setting('search_path'), true)`)
	return err
}

func (tables forcedTables) execForEach(ctx context.Context, tx sqlconn.DBTX, format string) error {
	for _, table := range tables {
		if _, err := tx.ExecContext(ctx, fmt.Sprintf(format, table)); err != nil {
			return fmt.Errorf("reach all rows of table %s: %w", table, err)
		}
	}
	return nil
}
