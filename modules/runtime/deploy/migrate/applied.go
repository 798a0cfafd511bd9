package migrate

import (
	"context"
	"io/fs"
	"strings"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
)

// File identifies one of a module's own migrations.
type File struct {
	Version int64
	Name    string
	// Digest covers the statements, without their comments, quoting and letter case.
	Digest string
}

// Folder compares a module's own migrations in this binary with those that have run on Data.
type Folder struct{ Data Unopened }

// All returns the migrations in order.
func (folder Folder) All() (all []File) {
	files := folder.Data.migrations.ownFiles()
	for _, name := range SortedMigrations(files) {
		text, _ := fs.ReadFile(files, name) // an unreadable migration fails later, when it runs
		words := sqlscan.WordsOf(portable.UpSection(string(text)))
		all = append(all, File{Version: migrationVersion(name), Name: name, Digest: migrationDigest(strings.Join(words, " "))[:16]})
	}
	return all
}

// Skipped returns the migrations that will never run on the data, because another text has run there under their number.
func (folder Folder) Skipped(ctx context.Context) (skipped []File, err error) {
	u := folder.Data
	var digests map[int64]string
	err = u.Read(ctx, func(db sqlconn.DBTX) error {
		if found, err := u.HasTable(ctx, db, "holon_migrations"); !found {
			return err
		}
		digests, err = readDigests(ctx, db, u.Qualify("{holon_migrations}"), u.migrations.migrationHashKey(u.Module))
		return err
	})
	for _, f := range folder.All() {
		text, _ := fs.ReadFile(u.migrations.ownFiles(), f.Name) // All has read it
		if applied, hasRun := digests[f.Version]; hasRun && applied != migrationDigest(string(text)) {
			skipped = append(skipped, f)
		}
	}
	return skipped, err
}

// readDigests returns the digests of the applied migrations of a module or component, by their numbers.
func readDigests(ctx context.Context, db sqlrows.Querier, table, part string) (map[int64]string, error) {
	digests := make(map[int64]string)
	var version int64
	var digest string
	add := func() { digests[version] = digest }
	return digests, sqlrows.ForEach(ctx, db, `SELECT version, digest FROM `+table+` WHERE part = $1`, []any{part}, []any{&version, &digest}, add)
}
