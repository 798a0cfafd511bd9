package migrate

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
)

// DigestColumns defines the table holon_migrations, which holds the [File.Fingerprint] of each applied migration, to detect later edits.
// Databases of early releases lack the table. Open then creates it, with the fingerprints of the current files.
const DigestColumns = `part TEXT NOT NULL, version BIGINT NOT NULL, digest TEXT NOT NULL, PRIMARY KEY (part, version)`

// File identifies one of a module's own migrations.
type File struct {
	Version int64
	Name    string
	// Digest covers the statements, without their comments, quoting and letter case.
	Digest string
	// Fingerprint covers all that decides the file's effect. Besides Digest, that is the directive for portable columns on SQLite.
	Fingerprint string
}

// readFile returns one of the module's own migrations, and its text.
func (s *Set) readFile(name string) (f File, text string) {
	content, _ := fs.ReadFile(s.ownFiles(), name) // CheckFiles reports an unreadable file
	text = string(content)
	words := sqlscan.WordsOf(portable.UpSection(text))
	f = File{Version: migrationVersion(name), Name: name, Digest: textDigest(strings.Join(words, " "))[:16]}
	f.Fingerprint = f.Digest
	if !s.OnPostgres && portable.WithoutDirective(text) != text {
		f.Fingerprint += " portable"
	}
	return f, text
}

// RecordApplied saves the fingerprints of the applied migrations that have none yet. It skips holon's own components, whose files may
// change for new databases.
func (s *Set) RecordApplied(ctx context.Context, db *sql.DB, h History) error {
	if h.Name != s.Module {
		return nil
	}
	applied, err := h.Versions.ListMigrations(ctx, db)
	if err != nil {
		return fmt.Errorf("list the applied migrations: %w", err)
	}
	key := s.migrationHashKey(h.Name)
	digests, err := readDigests(ctx, db, "holon_migrations", key)
	if err != nil {
		return fmt.Errorf("read the digests of migrations: %w", err)
	}
	for _, source := range h.sources() {
		hasRun := slices.ContainsFunc(applied, func(m *database.ListMigrationsResult) bool { return m.Version == source.Version })
		if !hasRun || digests[source.Version] != "" {
			continue
		}
		f, _ := s.readFile(source.Path)
		const insert = `INSERT INTO holon_migrations (part, version, digest) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`
		if _, err := db.ExecContext(ctx, insert, key, f.Version, f.Fingerprint); err != nil {
			return fmt.Errorf("record the digest of migration %s: %w", f.Name, err)
		}
	}
	return nil
}

// Folder compares a module's own migrations in this binary with those that have run on Data.
type Folder struct{ Data Unopened }

// All returns the migrations in order.
func (folder Folder) All() (all []File) {
	set := folder.Data.migrations
	for _, name := range SortedMigrations(set.ownFiles()) {
		f, _ := set.readFile(name)
		all = append(all, f)
	}
	return all
}

// SkippedFile is a migration that will never run on some data, because another text has run there under its number.
type SkippedFile struct {
	File
	// MayBeAlike is true if the texts may differ only in comments or spacing. Releases of holon up to 0.6 have saved a digest that covers
	// some of those.
	MayBeAlike bool
}

// Skipped returns the migrations that differ from those that have run on the data.
func (folder Folder) Skipped(ctx context.Context) (skipped []SkippedFile, err error) {
	u := folder.Data
	var digests map[int64]string
	err = u.Read(ctx, func(db sqlconn.DBTX) error {
		if found, err := u.HasTable(ctx, db, "holon_migrations"); !found {
			return err
		}
		digests, err = readDigests(ctx, db, u.Qualify("{holon_migrations}"), u.migrations.migrationHashKey(u.Module))
		return err
	})
	for _, name := range SortedMigrations(u.migrations.ownFiles()) {
		f, text := u.migrations.readFile(name)
		applied, hasRun := digests[f.Version]
		if !hasRun || applied == f.Fingerprint || applied == textDigest(text) {
			continue
		}
		isTextDigest := len(applied) == hex.EncodedLen(sha256.Size)
		becamePortable := f.Fingerprint != f.Digest && applied == textDigest(portable.WithoutDirective(text))
		skipped = append(skipped, SkippedFile{File: f, MayBeAlike: isTextDigest && !becamePortable})
	}
	return skipped, err
}

// Late returns the pending migrations that would run statements after a migration with a higher number. Only a module with a folder for
// PostgreSQL has any, because [History.PendingMigrations] refuses them in another.
func (folder Folder) Late(ctx context.Context, pending []Migration) (late []Migration, err error) {
	u := folder.Data
	if len(pending) == 0 || !HasPostgresFolder(u.migrations.ModuleFiles) {
		return nil, nil
	}
	var applied []int64
	err = u.Read(ctx, func(db sqlconn.DBTX) (err error) {
		applied, err = u.AppliedVersions(ctx, db, goose.DefaultTablename)
		return err
	})
	highest := slices.Max(append(applied, 0))
	for _, m := range pending {
		if migrationVersion(m.Name) < highest && len(sqlscan.Statements(m.up)) > 0 {
			late = append(late, m)
		}
	}
	return late, err
}

// readDigests returns the digests of the applied migrations of a module, by their numbers.
func readDigests(ctx context.Context, db sqlrows.Querier, table, part string) (map[int64]string, error) {
	digests := make(map[int64]string)
	var version int64
	var digest string
	add := func() { digests[version] = digest }
	return digests, sqlrows.ForEach(ctx, db, `SELECT version, digest FROM `+table+` WHERE part = $1`, []any{part}, []any{&version, &digest}, add)
}

// migrationHashKey returns the key for a module's rows in the table holon_migrations. The key is normally the name. If a component has the
// same name, the key is "module <name>", because earlier releases have saved the component's rows under the plain name.
func (s *Set) migrationHashKey(name string) string {
	if slices.ContainsFunc(s.Parts, func(p Component) bool { return p.Name == partPrefix+name }) {
		return "module " + name
	}
	return name
}

// textDigest returns a hash of a text. The hash ignores white space and ordinary comment lines, but covers directives such as
// "-- +goose Up".
func textDigest(text string) string {
	var tokens []string
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "--") || strings.HasPrefix(line, "-- +") {
			tokens = append(tokens, strings.Fields(line)...)
		}
	}
	sum := sha256.Sum256([]byte(strings.Join(tokens, " ")))
	return hex.EncodeToString(sum[:])
}
