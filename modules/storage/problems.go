package storage

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"holon/modules/storage/internal/portable"
)

// Problem is a part of a module's schema that goes wrong in a file, on PostgreSQL or in db copy.
type Problem struct {
	// Column is empty when the table's name is the problem.
	Table, Column string
	// Type is the column's type as the migration declares it.
	Type string
	// Effect says what happens, and Remedy what to write instead.
	Effect, Remedy string
}

// String returns the problem as one sentence.
func (p Problem) String() string {
	if p.Column == "" {
		return fmt.Sprintf("table %s: %s; %s", p.Table, p.Effect, p.Remedy)
	}
	return fmt.Sprintf("column %s.%s (%s): %s; %s", p.Table, p.Column, p.Type, p.Effect, p.Remedy)
}

// Problems returns what Open has found in the schema of a file, and has logged as warnings. It returns nil on a server.
func (d *DB) Problems() []Problem {
	if found := d.migrations.problems.Load(); found != nil {
		return slices.Clone(*found)
	}
	return nil
}

// warnOfProblems looks at the module's tables in a migrated file. It refuses nothing: the module may never meet the problem.
func (s *migrationSet) warnOfProblems(ctx context.Context, db querier) error {
	found, err := s.columnProblems(ctx, db)
	if err != nil {
		return fmt.Errorf("check the types of columns: %w", err)
	}
	found = append(found, s.takenNames()...)
	for _, p := range found {
		if p.Column == "" {
			s.log.Warn("a table has a name that holon uses", "table", p.Table, "effect", p.Effect, "hint", p.Remedy)
			continue
		}
		s.log.Warn("a column is not portable between SQLite and PostgreSQL", "table", p.Table, "column", p.Column, "type", p.Type,
			"effect", p.Effect, "hint", p.Remedy)
	}
	s.problems.Store(&found)
	return nil
}

func (s *migrationSet) columnProblems(ctx context.Context, db querier) (found []Problem, err error) {
	rows, err := db.QueryContext(ctx, `SELECT t.name, c.name, lower(c.type),
			c.pk = 1 AND NOT t.wr AND NOT EXISTS (SELECT 1 FROM pragma_index_list(t.name) WHERE origin = 'pk')
				AND NOT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = t.name AND instr(sql, $1))
		FROM pragma_table_list t, pragma_table_info(t.name) c
		WHERE t.schema = 'main' AND t.type = 'table' AND t.name NOT GLOB 'sqlite_*' AND t.name NOT GLOB 'holon_*' ORDER BY t.name, c.cid`,
		portable.Counter)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err has told
	others, oneSet := s.tablesOfHolon(), !hasServerFolder(s.own)
	for rows.Next() {
		var p Problem
		var c portable.Column
		if err := rows.Scan(&p.Table, &p.Column, &p.Type, &c.RowID); err != nil {
			return nil, err
		}
		c.Type = portable.ParseType(p.Type)
		if p.Effect, p.Remedy = c.Problem(oneSet); p.Effect != "" && !slices.Contains(others, p.Table) {
			found = append(found, p)
		}
	}
	return found, rows.Err()
}

// tablesOfHolon returns those that holon keeps among the module's on either engine, except those whose names begin with holon_.
func (s *migrationSet) tablesOfHolon() (names []string) {
	for _, p := range s.partsAndModule() {
		names = append(names, p.table)
	}
	for _, p := range s.parts {
		names = append(names, portable.Tables(p.migrations, ".", serverFolder)...)
	}
	for _, t := range serverTables {
		names = append(names, t[0])
	}
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, ownPrefix) })
}

// ownPrefix begins the names of the tables that belong to one store, so that db copy leaves them out.
const ownPrefix = "holon_"

// takenNames returns the tables of the module that have the name of one of holon's. Some of those exist only on a server.
func (s *migrationSet) takenNames() (found []Problem) {
	taken := s.tablesOfHolon()
	for _, table := range portable.Tables(s.own, ".", serverFolder) {
		if slices.Contains(taken, table) {
			found = append(found, Problem{
				Table: table, Effect: "holon keeps a table of its own with this name in the module's database",
				Remedy: "give yours another name than " + strings.Join(taken, ", ") + " and " + ownPrefix + "…",
			})
		}
	}
	return found
}

// explainTaken adds to the error of a migration whose table holon has made before.
func (s *migrationSet) explainTaken(err error) error {
	if err == nil || !strings.Contains(err.Error(), "already exists") {
		return err
	}
	for _, p := range s.takenNames() {
		err = fmt.Errorf("%w: %v", err, p)
	}
	return err
}
