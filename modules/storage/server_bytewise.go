package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"holon/modules/storage/postgres"
)

// bytewiseFile lies beside migrations and names the text columns that must sort by their bytes, as they do in a file: one TABLE.COLUMN
// a line, or TABLE for all of its columns. # begins a comment.
const bytewiseFile = "bytewise.txt"

// sortBytewise gives the columns that a part names the collation "C", unless the database sorts by bytes anyway. It looks at each start.
// A migration would run only once, and a dump takes its record along to a database with another collation.
func (s *postgresMigrator) sortBytewise(ctx context.Context, p part) error {
	list, err := fs.ReadFile(p.migrations, bytewiseFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := postgres.CheckOrder(ctx, s.pool); !errors.Is(err, postgres.ErrCollation) {
		return err
	}
	var names []string
	for line := range strings.Lines(string(list)) {
		line, _, _ = strings.Cut(line, "#")
		names = append(names, strings.Fields(line)...)
	}
	changes, unknown, err := s.schema.collationChanges(ctx, s.pool, names)
	if err != nil {
		return fmt.Errorf("read the collations of columns: %w", err)
	}
	if len(unknown) > 0 { // a later release may have dropped them
		s.log.Warn(bytewiseFile+" names tables or text columns that the schema does not have", "part", p.name, "names", unknown)
	}
	// One table at a time, so that nodes which start at once cannot deadlock. Doing it twice changes nothing.
	for _, table := range slices.Sorted(maps.Keys(changes)) {
		s.progress.doing("changing the collation of table "+table, 0)
		statement := "ALTER TABLE " + quoted(s.schema.name) + "." + quoted(table) + " " + strings.Join(changes[table], ", ")
		if err := s.yielding(ctx, bytewiseFile, func() error { _, err := s.pool.ExecContext(ctx, statement); return err }); err != nil {
			return fmt.Errorf("the database sorts text by a language, so the owner of table %s must run %s: %w", table, statement, err)
		}
	}
	return nil
}

// collationChanges returns, by table, the clauses for the named columns that have the database's collation, and the names that match no column.
func (s *postgresSchema) collationChanges(ctx context.Context, pool *sql.DB, names []string) (changes map[string][]string, unknown []string, err error) {
	rows, err := pool.QueryContext(ctx, `SELECT c.relname::text, a.attname::text, format_type(a.atttypid, a.atttypmod), l.collprovider = 'd'
		FROM pg_namespace n JOIN pg_class c ON c.relnamespace = n.oid JOIN pg_attribute a ON a.attrelid = c.oid
			JOIN pg_collation l ON l.oid = a.attcollation
		WHERE n.nspname = $1 AND c.relkind IN ('r', 'p') AND NOT a.attisdropped ORDER BY a.attnum`, s.name)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err has told
	changes, unknown = make(map[string][]string), slices.Clone(names)
	for rows.Next() {
		var table, column, typ string
		var ofDatabase bool
		if err := rows.Scan(&table, &column, &typ, &ofDatabase); err != nil {
			return nil, nil, err
		}
		matches := func(name string) bool { return name == table || name == table+"."+column }
		if unknown = slices.DeleteFunc(unknown, matches); ofDatabase && slices.ContainsFunc(names, matches) {
			changes[table] = append(changes[table], "ALTER "+quoted(column)+" TYPE "+typ+` COLLATE "C"`)
		}
	}
	return changes, unknown, rows.Err()
}
