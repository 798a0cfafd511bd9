package storage

import (
	"cmp"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"regexp"
	"slices"

	"github.com/pressly/goose/v3"

	"holon/modules/storage/internal/portable"
)

// versionOf returns the number in the name of a migration. It is 0 for a name that goose skips.
func versionOf(name string) int64 {
	version, _ := goose.NumericComponent(name)
	return version
}

// inOrder returns the names of the migrations in a folder, sorted by their numbers.
func inOrder(migrations fs.FS) []string {
	names, _ := fs.Glob(migrations, "*.sql") // the pattern is valid
	names = slices.DeleteFunc(names, func(name string) bool { return versionOf(name) == 0 })
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(versionOf(a), versionOf(b)) })
	return names
}

// sqlFile matches the names of files that their author may take for migrations.
var sqlFile = regexp.MustCompile(`(?i)\.\w*sql(\.|$)`)

// warnOfIgnored names the SQL files of a part that never run, and the lines for holon that have no effect. It neither runs nor refuses
// them, because databases were made without them.
func warnOfIgnored(log *slog.Logger, p part) {
	_ = fs.WalkDir(p.migrations, ".", func(name string, entry fs.DirEntry, unreadable error) error { // it returns no error
		switch {
		case unreadable != nil:
			log.Warn("a folder of migrations cannot be read, so none in it runs", "folder", name, "of", p.name, "err", unreadable)
		case entry.IsDir() || !sqlFile.MatchString(name):
		case versionOf(name) == 0 || path.Dir(name) != "." && path.Dir(name) != serverFolder:
			log.Warn("an SQL file among the migrations never runs, because of its name or folder", "file", name, "of", p.name,
				"hint", "name it like 00002_add_books.sql, with a higher number than all that have run, and put it beside the others; or remove it")
		default:
			text, _ := fs.ReadFile(p.migrations, name) // a migration that cannot be read fails when it is run
			if _, unknown := portable.Directives(string(text)); len(unknown) > 0 {
				log.Warn("a migration has lines that holon does not know", "file", name, "of", p.name, "lines", unknown, "hint", knownDirectives)
			}
		}
		return nil
	})
}

const knownDirectives = `use "` + portable.Breaks + `" or "` + portable.Directive + `"`

// remedies say what to do about the errors of goose and of the databases that do not say it. The first that matches is given.
var remedies = [...][2]string{
	{`(?s)duplicate migration version.*\.down\.sql`, `holon reads goose's format: remove the .down.sql files, and begin each other file with the line "-- +goose Up"`},
	{`duplicate migration version`, "give the file that has not run a higher number than all others"},
	{`unexpected state 0|must start with '-- \+goose Up'`, `put the line "-- +goose Up" before the first statement`},
	{`unterminated|incomplete input|unrecognized token: "'|at end of input|missing semicolon`, `a statement ends at the first line that ends with ";": ` +
		`put a function, trigger or text with such lines between the lines "-- +goose StatementBegin" and "-- +goose StatementEnd"`},
	{`inside a transaction|within a transaction`, `put the statement into a file of its own, with the line "-- +goose NO TRANSACTION"`},
}

// withRemedy adds what to do to an error of reading or running migrations.
func withRemedy(err error) error {
	for _, r := range remedies {
		if err != nil && regexp.MustCompile(r[0]).MatchString(err.Error()) {
			return fmt.Errorf("%w; %s", err, r[1])
		}
	}
	return err
}
