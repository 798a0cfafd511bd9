package portable

import (
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlscan"
	"holon/transport/runtime/encoding/textfile"
)

const (
	// Directive is a comment line that an author puts into a migration to use PostgreSQL's column types on SQLite too. [AdaptColumnsToSQLite] then
	// rewrites the migration for SQLite.
	Directive = "-- +holon portable"
	// BreakingDirective is a comment line that an author puts into an incompatible migration. Once that migration is applied, older
	// releases must no longer write to the database.
	BreakingDirective = "-- +holon breaks older releases"
	// KeepingDirective is a comment line for a migration that removes or changes a column which the release before no longer uses.
	KeepingDirective = "-- +holon keeps older releases"
)

var directiveLine = regexp.MustCompile(`(?i)^[ \t]*--[ \t]*\+[ \t]*holon\b`)

// directivesOf returns the lines of a migration that address holon.
func directivesOf(migration string) (lines []string) {
	for line := range strings.Lines(migration) {
		if strings.Contains(line, "+") && directiveLine.MatchString(line) {
			lines = append(lines, line)
		}
	}
	return lines
}

// IsDirective reports whether a line is one of the three directives, in a spelling that holon obeys.
func IsDirective(line string) bool {
	return hasPortableDirective(line) || BreaksOlderReleases(line) || KeepsOlderReleases(line)
}

// WithoutDirective returns a migration without the line [Directive].
func WithoutDirective(migration string) string {
	return strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(migration)), hasPortableDirective), "")
}

// BreaksOlderReleases reports whether a migration has the line [BreakingDirective], in any spacing or case.
func BreaksOlderReleases(migration string) bool {
	return slices.ContainsFunc(directivesOf(migration), func(line string) bool { return normalize(line) == normalize(BreakingDirective) })
}

// KeepsOlderReleases reports whether a migration has the line [KeepingDirective], in any spacing or case.
func KeepsOlderReleases(migration string) bool {
	return slices.ContainsFunc(directivesOf(migration), func(line string) bool { return normalize(line) == normalize(KeepingDirective) })
}

func normalize(line string) string { return strings.ToLower(strings.Join(strings.Fields(line), "")) }

// hasPortableDirective reports whether a migration has the line "-- +holon portable". It allows the same spacing as goose does in its own
// directives.
func hasPortableDirective(migration string) bool {
	return slices.ContainsFunc(directivesOf(migration), portableLine.MatchString)
}

var portableLine = regexp.MustCompile(`^[ \t]*--[ \t]*\+holon portable\s*$`)

// HasPortableMigration reports whether any migration has the line "-- +holon portable". It skips unreadable files, which fail later when
// they are run.
func HasPortableMigration(migrations fs.FS) bool {
	names, _ := fs.Glob(migrations, "*.sql")
	for _, name := range names {
		if text, err := fs.ReadFile(migrations, name); err == nil && hasPortableDirective(string(text)) {
			return true
		}
	}
	return false
}

// RewriteForSQLite returns the migrations, rewritten for SQLite. Opening a file fails if it has the line "-- +holon portable" and declares a
// column that SQLite cannot support.
func RewriteForSQLite(migrations fs.FS) fs.FS {
	return rewritingFS{migrations, func(text string) (string, error) {
		var err error
		up := UpSection(text)
		remainder := text[len(up):]
		if hasPortableDirective(text) {
			up, err = AdaptColumnsToSQLite(up)
		}
		return rewriteAsOneTransaction(up, remainder), err
	}}
}

// NoTransaction matches the directive that makes goose run a migration without a transaction.
var NoTransaction = regexp.MustCompile(`(?im)^--\s*\+goose\s+NO TRANSACTION`)

// rewriteAsOneTransaction rewrites a migration so that goose runs it in one transaction. The migration can then be rolled back if it
// breaks a foreign key.
//
// The migration's own BEGIN and COMMIT become no-ops, as do pragmas that would reduce durability. If one of its statements cannot run
// in a transaction, the migration is returned unchanged.
func rewriteAsOneTransaction(up, remainder string) string {
	var edits []textEdit
	inTrigger := false // in a trigger, END closes the body and does not commit
	for _, s := range tokenize(up).split(";") {
		switch pragma, _ := s.cutPrefix("PRAGMA"); {
		case len(pragma) == 0:
		case beginsTriggerBody(s):
			inTrigger = true
		case inTrigger && s[0].isOneOf("END"):
			inTrigger = false
		case s[0].isOneOf("BEGIN", "COMMIT", "END"), pragma[0].isOneOf("synchronous", "journal_mode"):
			edits = append(edits, textEdit{s[0].start, s[len(s)-1].end, "SELECT 1"})
		case pragma[0].isOneOf("foreign_keys", "foreign_key_check", "defer_foreign_keys", "legacy_alter_table", "cache_size"):
		case s[0].isOneOf("PRAGMA", "VACUUM", "ATTACH", "DETACH", "ROLLBACK"):
			return up + remainder
		}
	}
	return NoTransaction.ReplaceAllString(applyEdits(up, edits)+remainder, "--")
}

// beginsTriggerBody looks at any position of the statement, because goose needs no semicolon before StatementEnd.
func beginsTriggerBody(s tokens) bool {
	return s.indexOfKeywords("TRIGGER") > 0 && s.indexOfKeywords("BEGIN") > 0
}

// downDirective matches the start of a migration's down section, in every form that goose accepts.
var downDirective = regexp.MustCompile(`(?i)^--[ \t]*\+goose[ \t]*down\s*$`)

// UpSection returns a migration without its down section, which holon never runs.
func UpSection(migration string) string {
	length := 0
	for line := range strings.Lines(migration) {
		if strings.HasPrefix(line, "--") && downDirective.MatchString(line) {
			break
		}
		length += len(line)
	}
	return migration[:length]
}

// TablesAfterMigrations returns the sorted, lower-case names of the tables that exist after the migrations in the folders have run.
func TablesAfterMigrations(migrations fs.FS, folders ...string) (tables []string) {
	for _, folder := range folders {
		names, _ := fs.Glob(migrations, path.Join(folder, "*.sql"))
		for _, name := range names {
			text, _ := fs.ReadFile(migrations, name) // an unreadable file fails later, when it is run
			for _, statement := range sqlscan.Statements(UpSection(string(text))) {
				tables = tablesAfterStatement(tables, sqlscan.WordsOf(statement))
			}
		}
	}
	slices.Sort(tables)
	return slices.Compact(tables)
}

// tablesAfterStatement applies a statement that creates, drops or renames a table to the list of tables.
func tablesAfterStatement(tables []string, statement sqlscan.Words) []string {
	if !statement.Begins("CREATE TABLE", "ALTER TABLE", "DROP TABLE") {
		return tables
	}
	schema, name, rest := statement[2:].Skip("IF NOT EXISTS", "IF EXISTS", "ONLY").CutName()
	if schema == "public" || schema == "temp" || name == "" {
		return tables
	}
	renamed, renames := rest.Cut("RENAME TO")
	if statement.Begins("DROP") || renames {
		tables = slices.DeleteFunc(tables, func(table string) bool { return strings.EqualFold(table, name) })
	}
	switch {
	case statement.Begins("CREATE"):
		return append(tables, strings.ToLower(name))
	case renames && len(renamed) > 0:
		return append(tables, strings.ToLower(renamed[0]))
	}
	return tables
}

// ConvertToUTF8 returns the migrations as plain UTF-8. Opening a file fails if package textfile does not accept its encoding.
func ConvertToUTF8(migrations fs.FS) fs.FS {
	return rewritingFS{migrations, func(file string) (string, error) {
		text, err := textfile.Decode([]byte(file))
		return string(text), err
	}}
}

// RewriteFiles returns migrations whose texts have passed through rewrite.
func RewriteFiles(migrations fs.FS, rewrite func(text string) (string, error)) fs.FS {
	return rewritingFS{migrations, rewrite}
}

// rewritingFS is a file system that rewrites the text of each file when it is opened.
type rewritingFS struct {
	fs.FS
	rewrite func(text string) (string, error)
}

func (r rewritingFS) Open(name string) (fs.File, error) {
	f, err := r.FS.Open(name)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err == nil && info.IsDir() {
		return f, nil
	}
	var text string
	original, err := io.ReadAll(f)
	if err == nil {
		text, err = r.rewrite(string(original))
	}
	if err != nil {
		_ = f.Close() // err is more useful
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return rewrittenFile{f, strings.NewReader(text)}, nil
}

// Stat reads the underlying file system directly. Going through Open could fail with a rewrite error, and goose silently skips a file
// whose Stat fails.
func (r rewritingFS) Stat(name string) (fs.FileInfo, error) { return fs.Stat(r.FS, name) }

func (r rewritingFS) ReadDir(name string) ([]fs.DirEntry, error) { return fs.ReadDir(r.FS, name) }

type rewrittenFile struct {
	fs.File
	text io.Reader
}

func (f rewrittenFile) Read(p []byte) (int, error) { return f.text.Read(p) }
