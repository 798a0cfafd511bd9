package portable

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlscan"
)

// foreignTypes are further types that only PostgreSQL has, and that SQLite would store as other values or compare in another way.
var foreignTypes = []string{
	"interval", "timetz", "time with time zone", "money", "citext", "hstore", "inet", "cidr", "macaddr", "tsvector",
	"int4range", "int8range", "numrange", "daterange", "tsrange", "tstzrange",
}

// foreignColumn is a column that a migration declares with a type that SQLite mishandles.
type foreignColumn struct {
	file, table, name string
	typ               ColumnType
}

// isForeign reports whether SQLite lacks the type, and would store other values in its column or compare them in another way.
func (t ColumnType) isForeign() bool {
	return t.isPlainTime() || slices.Contains([]typeFamily{familySerial, familyDecimal, familyJSON}, familyByType[t.Name]) ||
		strings.HasSuffix(t.Name, "]") || slices.Contains(foreignTypes, t.Name)
}

// isPlainTime reports whether the type is a time or a date that no migration with the directive has adapted. Outside a portable module,
// SQLite's driver writes time.Time.String to such a column.
func (t ColumnType) isPlainTime() bool {
	return t.Name == "datetime" || slices.Contains([]typeFamily{familyTimestampTZ, familyTimestamp, familyDate}, familyByType[t.Name])
}

// CheckTypes refuses pending migrations that would leave a column with a type that SQLite mishandles. In a portable module, the time
// columns of applied migrations count too, because the module writes and compares times in another form than their rows have.
//
// files must come from [RewriteForSQLite]. all has the names of the module's migrations in order, and pending those that have not run.
//
// A column does not count if a later one of them drops it. So a module that has converted its columns can still make a fresh database.
func CheckTypes(files fs.FS, all, pending []string) error {
	var columns []foreignColumn
	for _, file := range all {
		text, err := fs.ReadFile(files, file)
		if err != nil && slices.Contains(pending, file) {
			return err
		}
		for _, statement := range sqlscan.Statements(UpSection(string(text))) {
			columns = append(afterRemovals(columns, statement), foreignColumnsOf(file, statement)...)
		}
	}
	isPortable := HasPortableMigration(files)
	columns = slices.DeleteFunc(columns, func(c foreignColumn) bool {
		hasTwoForms := isPortable && c.typ.isPlainTime()
		return !hasTwoForms && !slices.Contains(pending, c.file)
	})
	var errs []error
	for _, c := range columns {
		effect, remedy := Column{Type: c.typ}.PortabilityProblem(true)
		errs = append(errs, fmt.Errorf("%s: column %s.%s has the type %s: %s; %s", c.file, c.table, c.name,
			strings.ReplaceAll(c.typ.Name, " [ ]", "[]"), effect, remedy))
	}
	if errs == nil {
		return nil
	}
	return fmt.Errorf("%w\nIf such a file has run anywhere, leave it as it is, and add a migration that replaces the column: "+
		"docs/reference/column-types.md shows how", errors.Join(errs...))
}

func foreignColumnsOf(file, statement string) (columns []foreignColumn) {
	for _, c := range declaredColumns(tokenize(statement)) {
		if typ := ParseColumnType(c.typ.join(" ")); typ.isForeign() {
			columns = append(columns, foreignColumn{file, sqlscan.Name(c.table), sqlscan.Name(c.name), typ})
		}
	}
	return columns
}

// afterRemovals applies a statement that drops or renames a table or a column to the list.
func afterRemovals(columns []foreignColumn, statement string) (after []foreignColumn) {
	words := sqlscan.WordsOf(statement)
	if !words.Begins("ALTER TABLE", "DROP TABLE") {
		return columns
	}
	_, table, action := words[2:].Skip("IF EXISTS").CutName()
	_, column, _ := action.Skip("DROP", "RENAME", "COLUMN").CutName()
	for _, c := range columns {
		switch isTarget := c.name == column; {
		case c.table != table:
		case words.Begins("DROP"), isTarget && action.Begins("DROP"):
			continue
		case action.Begins("RENAME TO"):
			c.table = words[len(words)-1]
		case isTarget && action.Begins("RENAME"):
			c.name = words[len(words)-1]
		}
		after = append(after, c)
	}
	return after
}
