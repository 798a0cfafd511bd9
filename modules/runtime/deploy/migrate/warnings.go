package migrate

import (
	"context"
	"fmt"
	"slices"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlrows"
)

// Problem describes a table or column of a module that will misbehave on SQLite, on PostgreSQL or in the command db copy.
type Problem struct {
	// Table and Column say where the problem is. Column is empty if the problem is the table's name.
	Table, Column string
	// Type is the column's type as the migration declares it.
	Type string
	// Effect describes what goes wrong, and Remedy what to write instead.
	Effect, Remedy string
}

// String returns the problem as one sentence.
func (p Problem) String() string {
	if p.Column == "" {
		return fmt.Sprintf("table %s: %s; %s", p.Table, p.Effect, p.Remedy)
	}
	return fmt.Sprintf("column %s.%s (%s): %s; %s", p.Table, p.Column, p.Type, p.Effect, p.Remedy)
}

// WarnAboutSchemaProblems checks the module's tables in a migrated SQLite file, and logs each Problem. It rejects nothing, because the
// problem may never affect the module.
func (s *Set) WarnAboutSchemaProblems(ctx context.Context, db sqlrows.Querier) error {
	found, err := s.columnProblems(ctx, db)
	if err != nil {
		return fmt.Errorf("check the types of columns: %w", err)
	}
	for _, p := range found {
		s.Log.Warn("a column is not portable between SQLite and PostgreSQL", "table", p.Table, "column", p.Column, "type", p.Type,
			"effect", p.Effect, "hint", p.Remedy)
	}
	found = append(found, s.takenNameProblems()...) // WarnAboutReservedNames has logged them
	s.problems.Store(&found)
	return nil
}

// FoundProblems returns the problems that WarnAboutSchemaProblems has found.
func (s *Set) FoundProblems() []Problem {
	if found := s.problems.Load(); found != nil {
		return slices.Clone(*found)
	}
	return nil
}

// columnProblems returns the module's columns whose types behave differently on the two engines.
func (s *Set) columnProblems(ctx context.Context, db sqlrows.Querier) (found []Problem, err error) {
	const query = `SELECT t.name, c.name, lower(c.type),
			c.pk = 1 AND NOT t.wr AND NOT EXISTS (SELECT 1 FROM pragma_index_list(t.name) WHERE origin = 'pk')
				AND NOT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = t.name AND instr(sql, $1))
		FROM pragma_table_list t, pragma_table_info(t.name) c
		WHERE t.schema = 'main' AND t.type = 'table' AND t.name NOT GLOB 'sqlite_*' AND t.name NOT GLOB 'holon_*' ORDER BY t.name, c.cid`
	holonTables := s.TakenTableNames()
	sharedMigrations := !HasPostgresFolder(s.ModuleFiles)
	var p Problem
	var c portable.Column
	err = sqlrows.ForEach(ctx, db, query, []any{portable.AutoIncrement}, []any{&p.Table, &p.Column, &p.Type, &c.RowID}, func() {
		c.Type = portable.ParseColumnType(p.Type)
		if p.Effect, p.Remedy = c.PortabilityProblem(sharedMigrations); p.Effect != "" && !slices.Contains(holonTables, p.Table) {
			found = append(found, p)
		}
	})
	return found, err
}
