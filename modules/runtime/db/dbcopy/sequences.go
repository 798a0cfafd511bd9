package dbcopy

import (
	"context"
	"fmt"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
)

// An ID must never be reused, even after its row was deleted, because links and other modules may still refer to it. A copy therefore
// includes the ID counters: PostgreSQL's sequences, and SQLite's entries in sqlite_sequence for tables with AUTOINCREMENT.

// sequence is a PostgreSQL sequence, together with a column that takes its values from it.
type sequence struct {
	// name is already quoted for SQL where necessary, but table and column are not.
	name, table, column string
}

// postgresSequences returns the schema's sequences that generate IDs: for serial and identity columns and for column defaults.
func postgresSequences(ctx context.Context, server sqlconn.DBTX) (found []sequence, err error) {
	const query = `SELECT s.seqrelid::regclass::text, c.relname::text, a.attname::text
		FROM (SELECT objid, refobjid, refobjsubid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype IN ('a', 'i')
			UNION SELECT d.refobjid, f.adrelid, f.adnum FROM pg_attrdef f JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = f.oid
		) AS uses (sequence, relation, attribute)
			JOIN pg_sequence s ON s.seqrelid = uses.sequence AND s.seqincrement > 0 JOIN pg_class c ON c.oid = uses.relation
			JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = uses.attribute AND a.atttypid IN ('int2'::regtype, 'int4'::regtype, 'int8'::regtype)
			JOIN pg_namespace n ON n.oid = c.relnamespace AND n.nspname = current_schema()`
	var s sequence
	if err := sqlrows.ForEach(ctx, server, query, nil, []any{&s.name, &s.table, &s.column}, func() { found = append(found, s) }); err != nil {
		return nil, fmt.Errorf("list the sequences: %w", err)
	}
	return found, nil
}

// sqliteCounter returns the last ID that SQLite's AUTOINCREMENT has generated for the column. hasCounter is false if the column cannot
// have such a counter. SQLite ignores the counter of a table without AUTOINCREMENT.
func (s sequence) sqliteCounter(ctx context.Context, file sqlconn.DBTX) (hasCounter bool, last int64, err error) {
	err = file.QueryRowContext(ctx, `SELECT count(*) FROM pragma_table_info($1)
		WHERE name = $2 AND pk = 1 AND EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence')`, s.table, s.column).Scan(&hasCounter)
	if err == nil && hasCounter {
		err = file.QueryRowContext(ctx, `SELECT coalesce(max(seq), 0) FROM sqlite_sequence WHERE name = $1`, s.table).Scan(&last)
	}
	return hasCounter, last, err
}

// copyToPostgres advances the sequence past the copied rows and past SQLite's counter. It never moves the sequence back.
func (s sequence) copyToPostgres(ctx context.Context, file, server sqlconn.DBTX) error {
	_, last, err := s.sqliteCounter(ctx, file)
	if err != nil {
		return err
	}
	_, err = server.ExecContext(ctx, `SELECT setval($1::text::regclass, used)
		FROM `+s.name+`, greatest($2::bigint, (SELECT max(`+quoteName(s.column)+`) FROM `+quoteName(s.table)+`)) AS used WHERE used >= last_value`, s.name, last)
	return err
}

// copyToSQLite advances SQLite's counter to the last value of the sequence. It never moves the counter back.
func (s sequence) copyToSQLite(ctx context.Context, file, server sqlconn.DBTX) error {
	hasCounter, last, err := s.sqliteCounter(ctx, file)
	if err != nil || !hasCounter {
		return err
	}
	var used int64
	if err := server.QueryRowContext(ctx, `SELECT CASE WHEN is_called THEN last_value ELSE last_value - 1 END FROM `+s.name).Scan(&used); err != nil {
		return err
	}
	if _, err := file.ExecContext(ctx, `DELETE FROM sqlite_sequence WHERE name = $1`, s.table); err != nil {
		return err
	}
	_, err = file.ExecContext(ctx, `INSERT INTO sqlite_sequence (name, seq) VALUES ($1, $2)`, s.table, max(used, last))
	return err
}

// copyIDCounters copies the ID counters of the given tables, so that no ID is used twice. The tables' rows must already be copied.
// copyCounter copies one counter, to PostgreSQL or to SQLite.
func copyIDCounters(ctx context.Context, file, server sqlconn.DBTX, tables []*table,
	copyCounter func(sequence, context.Context, sqlconn.DBTX, sqlconn.DBTX) error) error {
	sequences, err := postgresSequences(ctx, server)
	if err != nil {
		return err
	}
	for _, s := range sequences {
		if findTable(tables, s.table) == nil {
			continue
		}
		if err := copyCounter(s, ctx, file, server); err != nil {
			return fmt.Errorf("copy the counter of column %s of table %s: %w", s.column, s.table, err)
		}
	}
	return nil
}
