package pg

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/deploy/migrate"
	"holon/modules/runtime/deploy/pgcopy"
)

// takeTables copies the tables of a handover into a schema.
func takeTables(ctx context.Context, tx sqlconn.DBTX, schema string, h migrate.Handover) error {
	from := h.SourceAddress()
	err := copyTables(ctx, tx, from, schema, h.Tables)
	return h.ExplainError(err)
}

// copyUnownedSequences advances each sequence of the second schema that belongs to no column to the value of its namesake in the first.
// delivery_ids is the event log's.
const copyUnownedSequences = `SELECT CASE WHEN pg_sequence_last_value(source.oid) > coalesce(pg_sequence_last_value(target.oid), -1)
		THEN setval(target.oid, pg_sequence_last_value(source.oid)) END
	FROM pg_class source JOIN pg_class target USING (relname, relkind)
	WHERE relkind = 'S' AND relname <> 'delivery_ids' AND source.relnamespace = to_regnamespace(%s) AND target.relnamespace = to_regnamespace(%s)
		AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = target.oid AND deptype IN ('a', 'i'));`

// copyTables copies rows and ID counters between two schemas. It uses one statement for all rows, so that they come from one
// snapshot, and the tables may refer to each other. The rows are not new, so no trigger fires.
func copyTables(ctx context.Context, tx sqlconn.DBTX, from, to string, tables []string) error {
	source, sourceErr := readColumns(ctx, tx, from)
	target, err := readColumns(ctx, tx, to)
	if err := errors.Join(sourceErr, err); err != nil {
		return err
	}
	fromSchema := sqlconn.QuoteName(from)
	toSchema := sqlconn.QuoteName(to)
	var inserts []string
	var disableTriggers, enableTriggers string
	counters := fmt.Sprintf(copyUnownedSequences, sqlconn.QuoteText(fromSchema), sqlconn.QuoteText(toSchema))
	for i, table := range tables {
		columns, err := migrate.ColumnsToCopy(table, source, target)
		if err != nil {
			return err
		}
		c := tableCopy{from: fromSchema + "." + sqlconn.QuoteName(table), to: toSchema + "." + sqlconn.QuoteName(table), columns: columns}
		inserts = append(inserts, fmt.Sprintf(`holon_%d AS (%s)`, i, c.insertSQL()))
		counters += c.countersSQL()
		disableTriggers += `ALTER TABLE ` + c.to + ` DISABLE TRIGGER USER;`
		enableTriggers += `ALTER TABLE ` + c.to + ` ENABLE TRIGGER USER;`
	}
	if _, err := tx.ExecContext(ctx, disableTriggers); err != nil {
		return err
	}
	if _, err := pgcopy.SeeingAllRows(ctx, tx, to, `WITH `+strings.Join(inserts, ", ")+` SELECT;`+counters+`SELECT ''`); err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, checkDeferredConstraints+enableTriggers)
	return err
}

// checkDeferredConstraints does what a commit would. A table with unchecked rows cannot be altered.
const checkDeferredConstraints = `SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED;`

// tableCopy writes the SQL that copies one table. from and to are quoted, and qualified with their schemas.
type tableCopy struct {
	from, to string
	columns  []migrate.Column
}

// insertSQL returns the statement that copies the rows.
func (t tableCopy) insertSQL() string {
	values := migrate.JoinColumns(t.columns, func(c migrate.Column) string {
		if c.OwnType != "" { // each schema has its own enums
			return sqlconn.QuoteName(c.Name) + "::text::" + c.OwnType
		}
		return sqlconn.QuoteName(c.Name)
	})
	return fmt.Sprintf(`INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM %s`, t.to, migrate.ColumnNames(t.columns), values, t.from)
}

// countersSQL returns the statements that advance the sequences of the copy's columns past every ID that was in use.
func (t tableCopy) countersSQL() (script string) {
	const advance = `SELECT setval(pg_get_serial_sequence(%[1]s, %[3]s), greatest(max(%[4]s), pg_sequence_last_value(pg_get_serial_sequence(%[2]s, %[3]s)))) FROM %[5]s;`
	for _, c := range t.columns {
		if !c.HasSequence {
			continue
		}
		id := sqlconn.QuoteName(c.Name)
		if c.Category != "N" { // not a number, as for 'INV-' || nextval(…)
			id = "NULL::bigint"
		}
		script += fmt.Sprintf(advance, sqlconn.QuoteText(t.to), sqlconn.QuoteText(t.from), sqlconn.QuoteText(c.Name), id, t.to)
	}
	return script
}
