package migrate

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"regexp"
	"slices"
	"strings"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlrows"
)

// Problem describes a table or column of a module that will misbehave on SQLite, on PostgreSQL or in the command db copy.
type Problem struct {
	// Table and Column say where the problem is. Column is empty if the problem is the table's name.
	Table, Column string
	// Type is the column's type as the migration declares it.
	Type string
	// Effect describes what goes wrong, and Remedy what to write instead.
	Effect, Remedy string
}

// String returns the problem as one sentence.
func (p Problem) String() string {
	if p.Column == "" {
		return fmt.Sprintf("table %s: %s; %s", p.Table, p.Effect, p.Remedy)
	}
	return fmt.Sprintf("column %s.%s (%s): %s; %s", p.Table, p.Column, p.Type, p.Effect, p.Remedy)
}

// WarnAboutSchemaProblems checks the module's tables in a migrated SQLite file, and logs each Problem. It rejects nothing, because the
// problem may never affect the module.
func (s *Set) WarnAboutSchemaProblems(ctx context.Context, db sqlrows.Querier) error {
	found, err := s.columnProblems(ctx, db)
	if err != nil {
		return fmt.Errorf("check the types of columns: %w", err)
	}
	for _, p := range found {
		s.Log.Warn("a column is not portable between SQLite and PostgreSQL", "table", p.Table, "column", p.Column, "type", p.Type,
			"effect", p.Effect, "hint", p.Remedy)
	}
	found = append(found, s.takenNameProblems()...) // WarnAboutReservedNames has logged them
	s.problems.Store(&found)
	return nil
}

// FoundProblems returns the problems that WarnAboutSchemaProblems has found.
func (s *Set) FoundProblems() []Problem {
	if found := s.problems.Load(); found != nil {
		return slices.Clone(*found)
	}
	return nil
}

// columnProblems returns the module's columns whose types behave differently on the two engines.
func (s *Set) columnProblems(ctx context.Context, db sqlrows.Querier) (found []Problem, err error) {
	const query = `SELECT t.name, c.name, lower(c.type),
			c.pk = 1 AND NOT t.wr AND NOT EXISTS (SELECT 1 FROM pragma_index_list(t.name) WHERE origin = 'pk')
				AND NOT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = t.name AND instr(sql, $1))
		FROM pragma_table_list t, pragma_table_info(t.name) c
		WHERE t.schema = 'main' AND t.type = 'table' AND t.name NOT GLOB 'sqlite_*' AND t.name NOT GLOB 'holon_*' ORDER BY t.name, c.cid`
	holonTables := s.TakenTableNames()
	sharedMigrations := !HasPostgresFolder(s.ModuleFiles)
	var p Problem
	var c portable.Column
	err = sqlrows.ForEach(ctx, db, query, []any{portable.AutoIncrement}, []any{&p.Table, &p.Column, &p.Type, &c.RowID}, func() {
		c.Type = portable.ParseColumnType(p.Type)
		if p.Effect, p.Remedy = c.PortabilityProblem(sharedMigrations); p.Effect != "" && !slices.Contains(holonTables, p.Table) {
			found = append(found, p)
		}
	})
	return found, err
}

// WarnAboutFiles logs the migration files that never run, or never on PostgreSQL.
func (s *Set) WarnAboutFiles() {
	for _, part := range s.ComponentsAndModule() {
		warnAboutIgnoredFiles(s.Log, part)
	}
	s.warnAboutMissingPostgresMigrations()
}

// warnAboutMissingPostgresMigrations logs the migrations that would never run on PostgreSQL, because the subfolder "postgres" has no
// file with their number. It also warns on SQLite, which authors usually try first. This is not an error, because the subfolder may
// contain the same changes under another number.
func (s *Set) warnAboutMissingPostgresMigrations() {
	missing := SortedMigrations(s.ModuleFiles)
	for _, name := range SortedMigrations(PostgresMigrations(s.ModuleFiles)) {
		missing = slices.DeleteFunc(missing, func(other string) bool { return migrationVersion(other) == migrationVersion(name) })
	}
	if len(missing) > 0 {
		s.Log.Warn("these migrations do not run on PostgreSQL, because the folder "+postgresFolder+" has none with their numbers", "files", missing,
			"hint", `add each to that folder; where PostgreSQL needs no change, as a file with only the line "-- +goose Up"`)
	}
}

// sqlFilePattern matches the names of files that an author may have meant as migrations.
var sqlFilePattern = regexp.MustCompile(`(?i)\.\w*sql(\.|$)`)

// warnAboutIgnoredFiles logs the SQL files in a migrations folder that never run, because of their name or subfolder. Running or
// rejecting such a file would break the existing databases that were created without it. The function also logs unknown "+holon"
// comment lines.
func warnAboutIgnoredFiles(log *slog.Logger, p Component) {
	_ = fs.WalkDir(p.Migrations, ".", func(name string, entry fs.DirEntry, readErr error) error { // the callback never returns an error
		switch {
		case readErr != nil:
			log.Warn("a folder of migrations cannot be read, so its migrations do not run", "folder", name, "of", p.Name, "err", readErr)
		case entry.IsDir() || !sqlFilePattern.MatchString(name):
		case migrationVersion(name) == 0 || path.Dir(name) != "." && path.Dir(name) != postgresFolder:
			log.Warn("an SQL file among the migrations never runs, because of its name or folder", "file", name, "of", p.Name,
				"hint", "name it like 00002_add_books.sql, with a higher number than all that have run, and put it beside the others; or remove it")
		default:
			text, _ := fs.ReadFile(p.Migrations, name) // an unreadable migration fails later, when it runs
			if _, unknown := portable.ParseDirectives(string(text)); len(unknown) > 0 {
				log.Warn("a migration has lines that holon does not know", "file", name, "of", p.Name, "lines", unknown, "hint", directivesHint)
			}
		}
		return nil
	})
}

const directivesHint = `use "` + portable.BreakingDirective + `", "` + portable.KeepingDirective + `" or "` + portable.Directive + `"`

// DigestColumns defines the table holon_migrations, which holds a hash of each applied migration, to detect later edits. Databases
// of early releases lack the table. Open then creates it, with the hashes of the current files.
const DigestColumns = `part TEXT NOT NULL, version BIGINT NOT NULL, digest TEXT NOT NULL, PRIMARY KEY (part, version)`

// WarnAboutEditedMigrations logs the migrations that were edited after they had run. It detects edits by hashes, and saves the hashes
// of new migrations.
//
// An edit has no effect on this database, so code that relies on the edit will fail. The database still opens, because an earlier
// release may have left it in this state.
func (s *Set) WarnAboutEditedMigrations(ctx context.Context, db *sql.DB, h History) error {
	dbVersion, _, err := h.LatestVersions(ctx)
	if err != nil {
		return fmt.Errorf("read schema version: %w", err)
	}
	key := s.migrationHashKey(h.Name)
	digests, err := readDigests(ctx, db, "holon_migrations", key)
	if err != nil {
		return fmt.Errorf("read the digests of migrations: %w", err)
	}
	for _, source := range h.Provider.ListSources() {
		if source.Version > dbVersion {
			continue
		}
		text, err := fs.ReadFile(h.Migrations, source.Path)
		if err != nil {
			return err
		}
		if strings.Contains(string(text), revisedMark) {
			continue
		}
		recorded, isRecorded := digests[source.Version]
		switch current := migrationDigest(string(text)); {
		case !isRecorded:
			_, err := db.ExecContext(ctx, `INSERT INTO holon_migrations (part, version, digest) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`, key, source.Version, current)
			if err != nil {
				return fmt.Errorf("record the digest of migration %s: %w", source.Path, err)
			}
		case recorded != current:
			s.Log.Warn("a migration was changed after it had run here, so the change has no effect", "file", source.Path, "of", h.Name,
				"hint", "undo the change, and put it into a new file with the next number")
		}
	}
	return nil
}

// revisedMark is a line in a migration of holon's own components, whose text was changed on purpose for new databases only.
const revisedMark = "\n-- Revised for new databases.\n"

// migrationHashKey returns the key for the migration hashes of a module or component in the table holon_migrations. The key is normally the
// name. If a module and a component have the same name, the module's key is "module <name>". Earlier releases mixed the hashes of both
// under the plain name.
func (s *Set) migrationHashKey(name string) string {
	if slices.ContainsFunc(s.Parts, func(p Component) bool { return p.Name == partPrefix+name }) {
		return "module " + name
	}
	return name
}

// migrationDigest returns a hash of a migration's text. The hash ignores white space and ordinary comment lines, but covers directives
// such as "-- +goose Up".
func migrationDigest(migration string) string {
	var tokens []string
	for line := range strings.Lines(migration) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "--") || strings.HasPrefix(line, "-- +") {
			tokens = append(tokens, strings.Fields(line)...)
		}
	}
	sum := sha256.Sum256([]byte(strings.Join(tokens, " ")))
	return hex.EncodeToString(sum[:])
}
