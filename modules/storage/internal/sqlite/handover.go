package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"holon/modules/storage/internal/migrate"
	"holon/modules/storage/internal/sqlconn"
	"holon/modules/storage/internal/sqlrows"
)

// takeTables performs a handover on the one connection of pool.
func takeTables(ctx context.Context, pool *sql.DB, h migrate.Handover) error {
	if _, err := pool.ExecContext(ctx, `PRAGMA foreign_keys = ON; ATTACH $1 AS giver`, migrate.DataBehind(h.From).Address()); err != nil {
		return err
	}
	err := migrate.PerformHandoverOnce(ctx, pool, h, func(tx sqlconn.DBTX) error {
		source, sourceErr := readColumns(ctx, tx, "giver")
		target, err := readColumns(ctx, tx, "main")
		if err := errors.Join(sourceErr, err); err != nil {
			return err
		}
		script := `PRAGMA defer_foreign_keys = ON;`
		for _, table := range h.Tables {
			columns, err := migrate.ColumnsToCopy(table, source, target)
			if err != nil {
				return err
			}
			names, literal := migrate.JoinColumns(columns, func(c migrate.Column) string { return sqlconn.QuoteName(c.Name) }), `'`+strings.ReplaceAll(table, `'`, `''`)+`'`
			var trigger, create, createAll string // the rows are not new, so no trigger must fire
			if err := sqlrows.ForEach(ctx, tx, `SELECT name, sql FROM main.sqlite_schema WHERE type = 'trigger' AND tbl_name = $1 COLLATE NOCASE ORDER BY rowid`,
				[]any{table}, []any{&trigger, &create}, func() {
					script, createAll = script+`DROP TRIGGER main.`+sqlconn.QuoteName(trigger)+`;`, createAll+create+`;`
				}); err != nil {
				return err
			}
			script += `INSERT INTO main.` + sqlconn.QuoteName(table) + ` (` + names + `) SELECT ` + names + ` FROM giver.` + sqlconn.QuoteName(table) + `;` + createAll
			var haveCounters bool // the ID of a deleted row must not be used again
			if err := tx.QueryRowContext(ctx, `SELECT count(*) = 2 FROM pragma_table_list('sqlite_sequence')`).Scan(&haveCounters); err != nil {
				return err
			} else if haveCounters {
				script += `UPDATE main.sqlite_sequence SET seq = max(seq, coalesce((SELECT seq FROM giver.sqlite_sequence WHERE name = ` + literal + `), 0))
					WHERE name = ` + literal + `;`
			}
		}
		_, err = tx.ExecContext(ctx, script)
		return err
	})
	if err != nil {
		return err // Open closes the connection
	}
	_, err = pool.ExecContext(ctx, `DETACH giver`)
	return err
}

// readColumns returns the columns of a database that the connection has attached under the name schema, apart from holon's own.
func readColumns(ctx context.Context, db sqlrows.Querier, schema string) (all []migrate.Column, err error) {
	var c migrate.Column
	err = sqlrows.ForEach(ctx, db, `SELECT t.name, c.name, c."notnull" AND c.dflt_value IS NULL AND NOT c.pk, c.type LIKE '%TEXT%' OR c.type LIKE '%CHAR%'
		FROM `+schema+`.sqlite_schema t, pragma_table_info(t.name, $1) c WHERE t.type IN ('table', 'view') AND t.name NOT GLOB 'holon_*'`,
		[]any{schema}, []any{&c.Table, &c.Name, &c.Required, &c.Category}, func() { all = append(all, c) })
	return all, err
}
