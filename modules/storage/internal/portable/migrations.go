package portable

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Directive is the line by which a migration has its columns adapted.
const Directive = "-- +holon portable"

// asks allows the blanks that goose allows in its lines.
var asks = regexp.MustCompile(`(?m)^[ \t]*--[ \t]*\+holon portable\s*$`).MatchString

// Asked reports whether one of the migrations has the directive. Those that cannot be read fail when they are run.
func Asked(migrations fs.FS) bool {
	names, _ := fs.Glob(migrations, "*.sql")
	for _, name := range names {
		if text, err := fs.ReadFile(migrations, name); err == nil && asks(string(text)) {
			return true
		}
	}
	return false
}

// ForFile returns the migrations as SQLite gets them. Opening one fails if Adapt refuses it.
func ForFile(migrations fs.FS) fs.FS {
	return rewritten{migrations, func(name, text string) (string, error) {
		if !strings.HasSuffix(name, ".sql") || !asks(text) {
			return text, nil
		}
		up := Up(text)
		adapted, err := Adapt(up)
		return adapted + text[len(up):], err
	}}
}

// down matches the line as goose reads it.
var down = regexp.MustCompile(`(?mi)^--[ \t]*\+goose[ \t]*down\s*$`)

// Up returns a migration without the part that undoes it, which holon never runs.
func Up(migration string) string { return down.Split(migration, 2)[0] }

// Tables returns the names of the tables that the migrations in some folders leave, in lower case.
func Tables(migrations fs.FS, folders ...string) (tables []string) {
	for _, folder := range folders {
		names, _ := fs.Glob(migrations, path.Join(folder, "*.sql"))
		for _, name := range names {
			text, _ := fs.ReadFile(migrations, name) // as in Asked
			for _, statement := range scan(Up(string(text))).split(";") {
				tables = afterStatement(tables, statement)
			}
		}
	}
	slices.Sort(tables)
	return slices.Compact(tables)
}

// afterStatement adds the table that a statement creates, and removes the one that it drops.
func afterStatement(tables []string, statement tokens) []string {
	if len(statement) < 3 || !statement[1].is("TABLE") {
		return tables
	}
	rest, _ := statement[2:].cut("IF NOT EXISTS")
	if rest, _ = rest.cut("IF EXISTS"); len(rest) == 0 {
		return tables
	}
	nameOf := func(t token) string { return strings.ToLower(strings.Trim(t.text, `"`)) }
	renamed, renames := rest[1:].cut("RENAME TO")
	if statement[0].is("DROP") || renames {
		tables = slices.DeleteFunc(tables, func(table string) bool { return table == nameOf(rest[0]) })
	}
	switch {
	case statement[0].is("CREATE"):
		return append(tables, nameOf(rest[0]))
	case renames && len(renamed) > 0:
		return append(tables, nameOf(renamed[0]))
	}
	return tables
}
