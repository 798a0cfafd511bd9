package migrate

import (
	"slices"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlscan"
)

// Migration is one of a module's own migrations.
type Migration struct {
	Name, up string
	// Breaks is true if the author has marked the migration as breaking older releases, and Decided if it has either mark.
	Breaks, Decided bool
	// MayRemove is false if the migration has only kinds of statements that leave every column as it is. It saves a start the copy,
	// and decides only where the database cannot tell.
	MayRemove     bool
	inTransaction bool
}

func newMigration(name, text string) Migration {
	up := portable.UpSection(text)
	breaks := portable.BreaksOlderReleases(text)
	return Migration{
		Name:          name,
		up:            up,
		Breaks:        breaks,
		inTransaction: !portable.NoTransaction.MatchString(text),
		Decided:       breaks || portable.KeepsOlderReleases(text),
		MayRemove:     slices.ContainsFunc(sqlscan.Statements(up), mayRemove),
	}
}

func mayRemove(statement string) bool {
	words := sqlscan.WordsOf(statement)
	switch {
	case words.Begins("ALTER TABLE"):
		demandsValue := words.Has("NOT NULL", "PRIMARY KEY") && (!words.Has("DEFAULT") || words.Has(",", "SET DEFAULT"))
		return demandsValue || words[2:].Has("ALTER", "DROP", "RENAME", "SCHEMA", "SECURITY", "ATTACH")
	case words.Begins("DO"):
		return sqlscan.NestedWordsOf(statement).Has("ALTER", "DROP", "EXECUTE", "CALL")
	case words.Begins("ALTER TYPE"):
		return !words.Has("ADD VALUE")
	}
	return !words.Begins("CREATE", "INSERT", "UPDATE", "DELETE", "WITH", "DROP INDEX", "DROP TRIGGER", "ALTER INDEX", "REINDEX", "VACUUM",
		"ANALYZE", "REFRESH", "COMMENT", "GRANT", "SET", "RESET", "BEGIN", "COMMIT")
}

// usesRows reports whether some migrations may read or write the rows of a table, also through a view or function that they define.
func usesRows(migrations []Migration, table string) bool {
	names := []string{table}
	for _, m := range migrations {
		for _, statement := range sqlscan.Statements(m.up) {
			if !namesSource(statement, names) {
				continue
			}
			if WorksOnRows(statement) {
				return true
			}
			words := sqlscan.WordsOf(statement)
			if definition := words.Skip("CREATE", "OR REPLACE", "TEMP", "TEMPORARY"); definition.Begins("VIEW", "FUNCTION", "PROCEDURE") {
				_, name, _ := definition[1:].Skip("IF NOT EXISTS").CutName()
				names = append(names, name)
			}
		}
	}
	return false
}

// namesSource reports whether a statement has one of the names where a table may stand, or calls a function of that name.
func namesSource(statement string, names []string) bool {
	words := sqlscan.WordsOf(statement)
	if words.Begins("DO") || words.Has("FUNCTION", "PROCEDURE") {
		words = sqlscan.NestedWordsOf(statement)
	}
	for rest := range words.After("UPDATE", "INTO", "FROM", "JOIN", "USING", "TABLE", "TRUNCATE", ",") {
		rest = rest.Skip("OR ABORT", "OR FAIL", "OR IGNORE", "OR REPLACE", "OR ROLLBACK", "IF EXISTS", "ONLY", "(")
		if _, name, _ := rest.CutName(); sqlscan.IsOneOf(name, names...) {
			return true
		}
	}
	return slices.ContainsFunc(names[1:], func(name string) bool { return words.Has(name + " (") })
}

// WorksOnRows reports whether a statement reads or writes rows, rather than only defining something.
func WorksOnRows(sql string) bool {
	statement := sqlscan.WordsOf(sql)
	switch created := statement.Skip("CREATE", "TEMP", "TEMPORARY", "UNLOGGED"); {
	case statement.Begins("ALTER"):
		return statement.Has("TYPE") && statement.Has("USING") // it converts a column
	case statement.Begins("CREATE"):
		return created.Begins("TABLE", "MATERIALIZED") && created.Has("SELECT", "AS TABLE", "( TABLE", ") TABLE", "AS EXECUTE", "AS VALUES")
	}
	return !statement.Begins("DROP", "COMMENT", "GRANT", "REVOKE", "LOCK", "ANALYZE", "REINDEX", "SET", "RESET")
}
