package portable

import (
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
)

const (
	// Directive is the line by which a migration has its columns adapted.
	Directive = "-- +holon portable"
	// Breaks is the line by which a migration says that binaries without it must not write any more.
	Breaks = "-- +holon breaks older releases"
)

var directiveLine = regexp.MustCompile(`(?im)^[ \t]*--[ \t]*\+[ \t]*holon\b.*`)

// Directives reports whether a migration has the line Breaks, with any blanks and in any case. It also returns the lines for holon that
// mean nothing.
func Directives(migration string) (breaks bool, unknown []string) {
	normalize := func(line string) string { return strings.ToLower(strings.Join(strings.Fields(line), "")) }
	for _, line := range directiveLine.FindAllString(migration, -1) {
		if normalize(line) == normalize(Breaks) {
			breaks = true
		} else if !hasDirective(line) {
			unknown = append(unknown, strings.TrimSpace(line))
		}
	}
	return breaks, unknown
}

// hasDirective allows the blanks that goose allows in its lines.
var hasDirective = regexp.MustCompile(`(?m)^[ \t]*--[ \t]*\+holon portable\s*$`).MatchString

// Asked reports whether one of the migrations has the directive. Those that cannot be read fail when they are run.
func Asked(migrations fs.FS) bool {
	names, _ := fs.Glob(migrations, "*.sql")
	for _, name := range names {
		if text, err := fs.ReadFile(migrations, name); err == nil && hasDirective(string(text)) {
			return true
		}
	}
	return false
}

// ForFile returns the migrations as SQLite gets them. Opening one fails if Adapt refuses it.
func ForFile(migrations fs.FS) fs.FS {
	return rewritingFS{migrations, func(text string) (string, error) {
		var err error
		up := Up(text)
		remainder := text[len(up):]
		if hasDirective(text) {
			up, err = Adapt(up)
		}
		return inOneTransaction(up, remainder), err
	}}
}

// NoTransaction matches the line by which a migration has goose run it without a transaction.
var NoTransaction = regexp.MustCompile(`(?im)^--\s*\+goose\s+NO TRANSACTION`)

// inOneTransaction returns a migration that goose runs in one transaction, so that it can be rolled back when it breaks a reference.
// The migration's own BEGIN and COMMIT do nothing then, nor do the settings that would give up durability. A migration that has a
// statement which needs to be outside a transaction is returned as it is.
func inOneTransaction(up, remainder string) string {
	var edits []edit
	inTrigger := false // there, END closes the body and does not commit
	for _, s := range tokenize(up).split(";") {
		switch pragma, _ := s.cutPrefix("PRAGMA"); {
		case len(pragma) == 0:
		case s.index("TRIGGER") > 0 && s.index("BEGIN") > 0: // at any place, as goose needs no semicolon before StatementEnd
			inTrigger = true
		case inTrigger && s[0].is("END"):
			inTrigger = false
		case s[0].is("BEGIN", "COMMIT", "END"), pragma[0].is("synchronous", "journal_mode"):
			edits = append(edits, edit{s[0].start, s[len(s)-1].end, "SELECT 1"})
		case pragma[0].is("foreign_keys", "foreign_key_check", "defer_foreign_keys", "legacy_alter_table", "cache_size"):
		case s[0].is("PRAGMA", "VACUUM", "ATTACH", "DETACH", "ROLLBACK"):
			return up + remainder
		}
	}
	return NoTransaction.ReplaceAllString(applyEdits(up, edits)+remainder, "--")
}

// downDirective matches the line as goose reads it.
var downDirective = regexp.MustCompile(`(?mi)^--[ \t]*\+goose[ \t]*down\s*$`)

// Up returns a migration without the part that undoes it, which holon never runs.
func Up(migration string) string { return downDirective.Split(migration, 2)[0] }

// Tables returns the names of the tables that the migrations in some folders leave, in lower case.
func Tables(migrations fs.FS, folders ...string) (tables []string) {
	for _, folder := range folders {
		names, _ := fs.Glob(migrations, path.Join(folder, "*.sql"))
		for _, name := range names {
			text, _ := fs.ReadFile(migrations, name) // as in Asked
			for _, statement := range tokenize(Up(string(text))).split(";") {
				tables = updateTables(tables, statement)
			}
		}
	}
	slices.Sort(tables)
	return slices.Compact(tables)
}

// updateTables adds the table that a statement creates, and removes the one that it drops.
func updateTables(tables []string, statement tokens) []string {
	if len(statement) < 3 || !statement[1].is("TABLE") {
		return tables
	}
	remainder, _ := statement[2:].cutPrefix("IF NOT EXISTS")
	if remainder, _ = remainder.cutPrefix("IF EXISTS"); len(remainder) == 0 {
		return tables
	}
	tableName := func(t token) string { return strings.ToLower(strings.Trim(t.text, `"`)) }
	renamed, renames := remainder[1:].cutPrefix("RENAME TO")
	if statement[0].is("DROP") || renames {
		tables = slices.DeleteFunc(tables, func(table string) bool { return table == tableName(remainder[0]) })
	}
	switch {
	case statement[0].is("CREATE"):
		return append(tables, tableName(remainder[0]))
	case renames && len(renamed) > 0:
		return append(tables, tableName(renamed[0]))
	}
	return tables
}

// InUTF8 returns migrations without the byte order mark that editors on Windows write, and in UTF-8 where that mark says UTF-16.
func InUTF8(migrations fs.FS) fs.FS {
	return rewritingFS{migrations, func(text string) (string, error) {
		var order binary.ByteOrder
		switch {
		case strings.HasPrefix(text, "\xff\xfe"):
			order = binary.LittleEndian
		case strings.HasPrefix(text, "\xfe\xff"):
			order = binary.BigEndian
		default:
			return strings.TrimPrefix(text, "\uFEFF"), nil
		}
		units := make([]uint16, len(text)/2)
		_, err := binary.Decode([]byte(text), order, units)
		return string(utf16.Decode(units[1:])), err
	}}
}

// rewritingFS changes the text of each file when it is opened.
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
		_ = f.Close() // err says more
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return rewrittenFile{f, strings.NewReader(text)}, nil
}

// Stat does not rewrite: goose passes over a file whose Stat fails.
func (r rewritingFS) Stat(name string) (fs.FileInfo, error) { return fs.Stat(r.FS, name) }

func (r rewritingFS) ReadDir(name string) ([]fs.DirEntry, error) { return fs.ReadDir(r.FS, name) }

type rewrittenFile struct {
	fs.File
	text io.Reader
}

func (f rewrittenFile) Read(p []byte) (int, error) { return f.text.Read(p) }
