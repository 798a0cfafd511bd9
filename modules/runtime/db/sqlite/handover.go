package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/deploy/migrate"
)

// takeTables performs a handover on the one connection of pool.
func takeTables(ctx context.Context, pool *sql.DB, h migrate.Handover) error {
	giver := h.SourceAddress()
	if _, err := pool.ExecContext(ctx, `PRAGMA foreign_keys = ON; ATTACH $1 AS giver`, giver); err != nil {
		return err
	}
	err := h.PerformOnce(ctx, pool, func(tx sqlconn.DBTX) error { return copyTables(ctx, tx, h.Tables) })
	if err != nil {
		return err // Open closes the connection
	}
	_, err = pool.ExecContext(ctx, `DETACH giver`)
	return err
}

// copyTables copies rows and ID counters from the attached database giver.
func copyTables(ctx context.Context, tx sqlconn.DBTX, tables []string) error {
	source, sourceErr := readColumns(ctx, tx, "giver")
	target, err := readColumns(ctx, tx, "main")
	if err := errors.Join(sourceErr, err); err != nil {
		return err
	}
	var bothHaveCounters bool
	if err := tx.QueryRowContext(ctx, `SELECT count(*) = 2 FROM pragma_table_list('sqlite_sequence')`).Scan(&bothHaveCounters); err != nil {
		return err
	}
	script := `PRAGMA defer_foreign_keys = ON;`
	for _, table := range tables {
		columns, err := migrate.ColumnsToCopy(table, source, target)
		if err != nil {
			return err
		}
		dropTriggers, createTriggers, err := triggerScripts(ctx, tx, table) // the rows are not new, so no trigger must fire
		if err != nil {
			return err
		}
		script += dropTriggers + copyRowsSQL(table, columns) + createTriggers
		if bothHaveCounters {
			script += copyCounterSQL(table)
		}
	}
	_, err = tx.ExecContext(ctx, script)
	return err
}

// triggerScripts returns the SQL that drops the triggers of a table, and the SQL that creates them again.
func triggerScripts(ctx context.Context, db sqlrows.Querier, table string) (drop, create string, err error) {
	const query = `SELECT name, sql FROM main.sqlite_schema WHERE type = 'trigger' AND tbl_name = $1 COLLATE NOCASE ORDER BY rowid`
	var name, definition string
	err = sqlrows.ForEach(ctx, db, query, []any{table}, []any{&name, &definition}, func() {
		drop += `DROP TRIGGER main.` + sqlconn.QuoteName(name) + `;`
		create += definition + `;`
	})
	return drop, create, err
}

func copyRowsSQL(table string, columns []migrate.Column) string {
	return fmt.Sprintf(`INSERT INTO main.%[1]s (%[2]s) SELECT %[2]s FROM giver.%[1]s;`, sqlconn.QuoteName(table), migrate.ColumnNames(columns))
}

// copyCounterSQL returns the statement that keeps the ID of a deleted row from being used again.
func copyCounterSQL(table string) string {
	return fmt.Sprintf(`UPDATE main.sqlite_sequence SET seq = max(seq, coalesce((SELECT seq FROM giver.sqlite_sequence WHERE name = %[1]s), 0))
		WHERE name = %[1]s;`, sqlconn.QuoteText(table))
}
