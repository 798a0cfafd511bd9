package migrate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlscan"
)

// ErrBadFiles is the error of [CheckFiles].
var ErrBadFiles = errors.New("migration files would be skipped or misread")

// CheckFiles returns an error that names each file among a module's migrations which would be skipped or misread, with its remedy. It needs
// no database, and judges the files of both engines, because an author usually tries only one of them.
func CheckFiles(files fs.FS) error {
	files = portable.ConvertToUTF8(files)
	var faults []string
	hasFiles := false
	_ = fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error { // the callback returns no error
		switch {
		case err != nil:
			faults = append(faults, fmt.Sprintf("the folder %q cannot be read (%v): check the argument of modules.Database", name, err))
		case !entry.IsDir():
			hasFiles = true
			for _, fault := range faultsOfFile(files, name) {
				faults = append(faults, name+": "+fault)
			}
		}
		return nil
	})
	faults = append(faults, faultsOfNumbers(files)...)
	hasMigrations := len(SortedMigrations(files))+len(SortedMigrations(PostgresMigrations(files))) > 0
	if hasFiles && !hasMigrations && faults == nil {
		faults = append(faults, "no file is a migration: embed the folder migrations, or pass nil to modules.Database if there are no tables")
	}
	if faults == nil {
		return nil
	}
	return fmt.Errorf("%w:\n    %s", ErrBadFiles, strings.Join(faults, "\n    "))
}

var (
	// sqlName matches the names of SQL files, and numberedName those of any file that begins like a migration.
	sqlName      = regexp.MustCompile(`(?i)\.\w*sql(\.|$)`)
	numberedName = regexp.MustCompile(`^\d+_`)
	// harmlessName matches hidden files, editors' backups, documentation and sqlc's output.
	harmlessName = regexp.MustCompile(`^\.|~$|\.md$|^\D.*\.go$`)
	sqlcQuery    = regexp.MustCompile(`(?m)^-- name: \w+ :\w+`)
)

// faultsOfFile checks any file in or below the folder of the migrations.
func faultsOfFile(files fs.FS, name string) []string {
	folder, base := path.Dir(name), path.Base(name)
	isBytewise := strings.HasPrefix(strings.ToLower(base), "bytewise.") && !sqlName.MatchString(base)
	if harmlessName.MatchString(base) || !sqlName.MatchString(base) && !numberedName.MatchString(base) && !isBytewise {
		return nil
	}
	content, err := fs.ReadFile(files, name)
	text := string(content)
	isAnnotated := strings.Contains(text, "+goose")
	switch {
	case name == BytewiseFile && err == nil:
		return faultsOfBytewiseList(files, text)
	case isBytewise && name != BytewiseFile:
		return []string{"it is never read: name it " + BytewiseFile + ", and put it into the folder migrations"}
	case path.Ext(base) == ".go":
		return []string{"holon runs no migrations in Go: write it in SQL, or do its work in a job"}
	case !isAnnotated && !isBytewise && !sqlName.MatchString(base): // such as a table's data
		return nil
	case err != nil:
		return []string{strings.TrimPrefix(err.Error(), name+": ")}
	case !isAnnotated && migrationVersion(name) == 0 && sqlcQuery.MatchString(text):
		return nil
	case isDownFile(name):
		return []string{`holon never undoes a migration, and would run this file as one: remove it`}
	case folder != "." && folder != postgresFolder:
		return []string{"it never runs in this folder: move it into the folder migrations, pass its folder to modules.Database with fs.Sub, " +
			"or remove it"}
	case migrationVersion(name) == 0:
		return []string{"it never runs with this name: name it like 00002_add_books.sql, with a higher number than all that have run, " +
			"or remove it"}
	}
	return faultsOfText(files, name, text)
}

// isDownFile reports whether a file undoes a migration, in the format of golang-migrate.
func isDownFile(name string) bool { return strings.HasSuffix(strings.ToLower(name), ".down.sql") }

// faultsOfNumbers finds two files with one number, and the numbers that the folder for PostgreSQL lacks.
func faultsOfNumbers(files fs.FS) (faults []string) {
	index := func(folder string) map[int64]string {
		byVersion := make(map[int64]string)
		sub, _ := fs.Sub(files, folder) // Sub fails only for an invalid name
		for _, base := range slices.DeleteFunc(SortedMigrations(sub), isDownFile) {
			name := path.Join(folder, base)
			if other, isTaken := byVersion[migrationVersion(name)]; isTaken {
				faults = append(faults, name+": it has the number of "+other+": give the file that has not run a higher number than all others")
			}
			byVersion[migrationVersion(name)] = name
		}
		return byVersion
	}
	shared := index(".")
	if !HasPostgresFolder(files) {
		return faults
	}
	onPostgres := index(postgresFolder)
	for _, name := range SortedMigrations(files) {
		if version := migrationVersion(name); shared[version] == name && onPostgres[version] == "" {
			faults = append(faults, name+": it never runs on PostgreSQL: add a file with its number to the folder "+postgresFolder+
				`, with only the line "-- +goose Up" if there is nothing to do`)
		}
	}
	return faults
}

var (
	// gooseAnnotation matches the lines that goose obeys, and that holon reads in the same way.
	gooseAnnotation = regexp.MustCompile(`^--[ \t]*\+goose[ \t]*(?i:up|down|statement(begin|end)|no transaction|envsub (on|off))\s*$`)
	// meantForGoose and meantForHolon match the comments that an author has meant as an annotation. That includes the lines with which other
	// tools begin the section that undoes a migration.
	meantForGoose = regexp.MustCompile(`(?i)` + commentStart + `(\+\s*goose|(goose|migrate|\+\s*[a-z]+)[\s:]*` +
		`(down|statement ?(begin|end)|no ?transaction)` + commentEnd + `)|^--+\s*(down( migration)?|create above / drop below)` + commentEnd)
	meantForHolon = regexp.MustCompile(`(?i)` + commentStart + `(\+\s*holon\b|(holon|\+\s*\w*)[\s:]*` +
		`(portable|(breaks|keeps) older releases)` + commentEnd + `)`)
)

const (
	commentStart = `(--|/\*)[-*\s]*`
	commentEnd   = `\W*$`

	gooseRemedy = `write it like "-- +goose Down", at the start of a line of its own, or reword the comment`
	holonRemedy = `write "` + portable.Directive + `", "` + portable.BreakingDirective + `" or "` + portable.KeepingDirective +
		`" on a line of its own; if the file has run, remove the comment`
)

// faultsOfText finds the annotations that would be ignored, and else a reason why goose cannot split the file into statements.
func faultsOfText(files fs.FS, name, text string) (faults []string) {
	original := strings.Split(text, "\n")
	for i, line := range strings.Split(withoutStrings(text), "\n") {
		quoted := fmt.Sprintf("line %d: %q", i+1, strings.TrimSpace(original[i]))
		switch {
		case strings.Contains(strings.TrimSpace(line), "\r"): // a comment would hide the statements after it
			return []string{fmt.Sprintf("line %d ends with CR alone: save the file with LF or CRLF", i+1)}
		case gooseAnnotation.MatchString(line), portable.IsDirective(line):
		case meantForHolon.MatchString(line):
			faults = append(faults, quoted+" would be ignored: "+holonRemedy)
		case meantForGoose.MatchString(line):
			faults = append(faults, quoted+" is no annotation of goose: "+gooseRemedy)
		}
	}
	if faults != nil {
		return faults
	}
	_, err := parseWithGoose(context.Background(), files, name)
	if err == nil || strings.Contains(err.Error(), "variable substitution failed") { // a file that has run needs its variables no more
		return nil
	}
	err = WithAdvice(withLineNumber(context.Background(), nil, text, nil, err))
	return []string{gooseInternals.ReplaceAllString(err.Error(), "")}
}

// gooseInternals matches the parts of goose's errors that tell an author nothing.
var gooseInternals = regexp.MustCompile(`failed to (prepare migration \S+|parse \S+:) |state \d+, direction: \w+: |: missing semicolon\?|` +
	`[;,] (stateMachine=\d+|see https:[^;\s]+)`)

// withoutStrings returns SQL in which each string is empty, apart from its line ends.
func withoutStrings(text string) string {
	var kept strings.Builder
	end := 0
	for at, token := range sqlscan.Tokens(text) {
		if strings.HasSuffix(token, "'") {
			kept.WriteString(text[end:at] + "'" + strings.Repeat("\n", strings.Count(token, "\n")) + "'")
			end = at + len(token)
		}
	}
	return kept.String() + text[end:]
}

// faultsOfBytewiseList finds the entries of [BytewiseFile] that cannot name a table or column of the migrations.
func faultsOfBytewiseList(files fs.FS, list string) (faults []string) {
	var words sqlscan.Words
	files = PostgresMigrations(files)
	for _, name := range SortedMigrations(files) {
		text, _ := fs.ReadFile(files, name) // faultsOfFile reports an unreadable file
		words = append(words, sqlscan.NestedWordsOf(string(text))...)
	}
	for _, entry := range BytewiseEntries(list) {
		table, column, hasColumn := strings.Cut(entry, ".")
		if !slices.Contains(words, table) || hasColumn && !slices.Contains(words, column) {
			faults = append(faults, fmt.Sprintf("no migration has %q: write TABLE.COLUMN as PostgreSQL names it, without quotes or commas", entry))
		}
		if name := migrationThatRenames(files, table, column); name != "" {
			faults = append(faults, fmt.Sprintf("%s renames %q, so a fresh database would sort it by its own collation: list the new name instead",
				name, entry))
		}
	}
	return faults
}

// migrationThatRenames returns the migration that gives a table or its column another name, or "". column may be empty. The rename does
// not count if a later statement may bring the old name back.
func migrationThatRenames(files fs.FS, table, column string) (renaming string) {
	for _, name := range SortedMigrations(files) {
		text, _ := fs.ReadFile(files, name) // faultsOfFile reports an unreadable file
		for _, statement := range sqlscan.Statements(portable.UpSection(string(text))) {
			words := sqlscan.NestedWordsOf(statement)
			mayDeclare := column == "" || slices.Contains(words, column) || words.Has("RENAME TO", "LIKE", "*")
			switch {
			case renames(words, table, column):
				renaming = name
			case words.Has("TABLE") && slices.Contains(words, table) && mayDeclare:
				renaming = ""
			}
		}
	}
	return renaming
}

// renames reports whether a statement renames a table, or the given column of it.
func renames(statement sqlscan.Words, table, column string) bool {
	rest, isAlter := statement.Cut("ALTER TABLE")
	_, altered, action := rest.Skip("IF EXISTS", "ONLY").CutName()
	target, isRename := action.Cut("RENAME")
	_, oldName, _ := target.Skip("COLUMN").CutName()
	return isAlter && isRename && altered == table && (target.Begins("TO") || oldName == column)
}
