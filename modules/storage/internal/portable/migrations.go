package portable

import (
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Directive is the line by which a migration has its columns adapted.
const Directive = "-- +holon portable"

func asks(migration string) bool {
	for line := range strings.Lines(migration) {
		if strings.TrimSpace(line) == Directive {
			return true
		}
	}
	return false
}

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
func ForFile(migrations fs.FS) fs.FS { return adaptedFS{migrations} }

type adaptedFS struct{ fs.FS }

func (a adaptedFS) Open(name string) (fs.File, error) {
	if !strings.HasSuffix(name, ".sql") {
		return a.FS.Open(name)
	}
	text, err := fs.ReadFile(a.FS, name)
	if err != nil {
		return nil, err
	}
	sql := string(text)
	if asks(sql) {
		if sql, err = Adapt(sql); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	f, err := a.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return adaptedFile{f, strings.NewReader(sql)}, nil
}

// Stat does not adapt: goose passes over a file whose Stat fails.
func (a adaptedFS) Stat(name string) (fs.FileInfo, error) { return fs.Stat(a.FS, name) }

type adaptedFile struct {
	fs.File
	text io.Reader
}

func (f adaptedFile) Read(p []byte) (int, error) { return f.text.Read(p) }

// Tables returns the names of the tables that the migrations in some folders leave, in lower case.
func Tables(migrations fs.FS, folders ...string) (tables []string) {
	for _, folder := range folders {
		names, _ := fs.Glob(migrations, path.Join(folder, "*.sql"))
		for _, name := range names {
			text, _ := fs.ReadFile(migrations, name) // as in Asked
			up, _, _ := strings.Cut(string(text), "-- +goose Down")
			for _, statement := range scan(up).split(";") {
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
