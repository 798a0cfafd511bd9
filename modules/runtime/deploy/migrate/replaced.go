package migrate

import (
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlscan"
)

// identifyColumns gives the tables and columns of SQLite, which has no IDs for them, the number of times that their names were vacated.
func (s Schema) identifyColumns(ran []Migration) {
	vacated := make(map[qualifiedColumn]int64)
	for _, m := range ran {
		for _, statement := range sqlscan.Statements(m.up) {
			vacated[vacatedBy(sqlscan.WordsOf(statement))]++
		}
	}
	for i, c := range s.Columns {
		s.Columns[i].TableID = vacated[qualifiedColumn{table: c.Table}]
		s.Columns[i].Number = vacated[qualifiedColumn{c.Table, c.Name}]
	}
}

// qualifiedColumn names a column in lower case. Without a column, it names the table.
type qualifiedColumn struct{ table, column string }

// vacatedBy returns what a statement of SQLite drops or renames, or the zero value.
func vacatedBy(statement sqlscan.Words) qualifiedColumn {
	_, table, action := statement.Skip("DROP TABLE", "ALTER TABLE", "IF EXISTS").CutName()
	_, column, _ := action.Skip("DROP", "RENAME", "COLUMN", "IF EXISTS").CutName()
	isAlter := statement.Begins("ALTER TABLE")
	switch {
	case statement.Begins("DROP TABLE"), isAlter && action.Begins("RENAME TO"):
		return qualifiedColumn{table: strings.ToLower(table)}
	case isAlter && action.Begins("DROP", "RENAME"):
		return qualifiedColumn{strings.ToLower(table), strings.ToLower(column)}
	}
	return qualifiedColumn{}
}

// findEmptiedTables returns a change for each table whose name now belongs to another one, although no migration has touched its rows.
func findEmptiedTables(before, after Schema, ran []Migration, handedOver []string) (changes []Change) {
	newTables := after.tables()
	for _, old := range before.Columns {
		now, isKept := newTables[old.Table][old.Name]
		isReplaced := isKept && now.TableID != old.TableID && !old.IsInView && !now.IsInView
		change := Change{Text: "replaces the table " + old.Table + " without copying its rows", Harm: Loses}
		if !isReplaced || old.IsOutside || sqlscan.IsOneOf(old.Table, handedOver...) || slices.ContainsFunc(changes, change.isLike) {
			continue
		}
		if !usesRows(ran, old.Table) {
			changes = append(changes, change)
		}
	}
	return changes
}
