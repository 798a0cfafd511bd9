package portable

import "strings"

// Column is what a file says of a column.
type Column struct {
	Type Type
	// RowID says that it is an integer primary key, which SQLite fills by itself, and that Adapt has not declared it.
	RowID bool
}

const inPortable = ` in a migration with the line "` + Directive + `"`

// Problem returns what goes wrong with the column and what to write in its place, or two empty strings. oneSet says that the server gets
// the same migrations. Otherwise the file does not tell which type the server has, and only what goes wrong in the file is named.
func (c Column) Problem(oneSet bool) (effect, remedy string) {
	switch of := families[c.Type.Name]; {
	case c.Type.Adapted():
	case of == serials:
		return "SQLite does not fill it, so every id is NULL", "declare it bigserial PRIMARY KEY" + inPortable
	case of == decimals:
		return "SQLite rounds it to about 15 digits", "declare it numeric" + inPortable
	case of == times:
		return "SQLite returns it as a string, and sorts it without regard to its time zone", "declare it timestamptz" + inPortable
	case of == localTimes, c.Type.Name == "datetime":
		return "SQLite sorts and compares it without regard to its time zone", "declare it timestamptz" + inPortable
	case of == dates:
		return "SQLite keeps a time of day and a time zone with it, so equal days can differ", "declare it date" + inPortable
	case of == documents:
		return "SQLite takes any text for it, and rounds a document that is only a number", "declare it jsonb" + inPortable
	case !oneSet:
	case c.RowID:
		return "SQLite fills it by itself and PostgreSQL does not", "declare it bigint if the module sets it, or else bigserial PRIMARY KEY" + inPortable
	case of == reals:
		return "PostgreSQL rounds it to about 6 digits, so db copy refuses most values", "declare it double precision"
	case of == unknown:
		return "PostgreSQL lacks the type, or db copy refuses it", "declare it " + Instead(c.Type.Name)
	}
	return "", ""
}

// Instead returns the type to use for one that only one of the engines keeps.
func Instead(name string) string {
	switch {
	case strings.HasSuffix(name, "]"), name == "hstore":
		return "jsonb" + inPortable
	case strings.Contains(name, "blob"), strings.Contains(name, "binary"):
		return "bytea"
	case name == "interval", name == "time", strings.HasPrefix(name, "time "):
		return "bigint, with microseconds"
	case name == "money":
		return "numeric" + inPortable
	case name == "double":
		return "double precision"
	case strings.HasSuffix(name, "int"):
		return "bigint"
	}
	return "text"
}
