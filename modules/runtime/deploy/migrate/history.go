package migrate

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"time"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"

	"holon/modules/runtime/db/portable"
)

// History pairs a set of migration files with the database table that lists which of them have run. The module and each
// attached component have their own history.
type History struct {
	Name       string
	Migrations fs.FS
	Provider   *goose.Provider
	// Versions is the table of the migrations that have run.
	Versions database.Store
	// AllowsOutOfOrder reports whether a migration may run after a migration with a higher number. This lets an author add a file
	// later that was forgotten in the separate migrations folder for PostgreSQL. Package release makes the operator accept that.
	AllowsOutOfOrder func(*goose.Source) bool
}

// NewGooseProvider returns a migration runner of the library goose. goose's check of the migration order is turned off.
// History.PendingMigrations checks the order instead, so that the error can name the file.
func NewGooseProvider(db *sql.DB, migrations fs.FS, versions database.Store, options ...goose.ProviderOption) (*goose.Provider, error) {
	p, err := goose.NewProvider(goose.DialectCustom, db, migrations, append(options, goose.WithStore(versions), goose.WithDisableGlobalRegistry(true))...)
	return p, WithAdvice(err)
}

// sources returns the migrations in order. goose lists them by their names, where 10 comes before 9.
func (h History) sources() []*goose.Source {
	byVersion := func(a, b *goose.Source) int { return cmp.Compare(a.Version, b.Version) }
	return slices.SortedFunc(slices.Values(h.Provider.ListSources()), byVersion)
}

// LatestVersions returns the highest number of a migration that has run, and the highest one in this binary.
func (h History) LatestVersions(ctx context.Context) (dbVersion, binaryVersion int64, err error) {
	dbVersion, _, err = h.Provider.GetVersions(ctx)
	sources := h.sources()
	return dbVersion, sources[len(sources)-1].Version, err
}

// PendingMigrations returns the migrations that have not run yet, in order. dbVersion is the highest migration number that has run. A pending
// migration with a lower number is an error, unless AllowsOutOfOrder permits it.
func (h History) PendingMigrations(ctx context.Context, db *sql.DB) (pending []*goose.Source, dbVersion int64, err error) {
	if _, err := h.Provider.GetDBVersion(ctx); err != nil { // creates the version table if it is missing
		return nil, 0, err
	}
	applied, err := h.Versions.ListMigrations(ctx, db)
	if err != nil {
		return nil, 0, err
	}
	pending = h.sources()
	for _, m := range applied {
		pending, dbVersion = slices.DeleteFunc(pending, func(s *goose.Source) bool { return s.Version == m.Version }), max(dbVersion, m.Version)
	}
	for _, m := range pending {
		if err := CheckOrder(m.Path, dbVersion); err != nil && !h.AllowsOutOfOrder(m) {
			return nil, 0, err
		}
	}
	return pending, dbVersion, nil
}

// CheckOrder returns an error if a pending migration has a lower number than dbVersion, which has run.
func CheckOrder(name string, dbVersion int64) error {
	if migrationVersion(name) >= dbVersion {
		return nil
	}
	return fmt.Errorf("%s has not run, but migration %d has, as after a merge of two branches: give the file a number above %[2]d; "+
		"a database that has run it under its old number will run it again", name, dbVersion)
}

// RunPendingMigrations calls run for each pending migration, with the migration's text. It adds the file name to an error.
func (h History) RunPendingMigrations(ctx context.Context, db *sql.DB, log *slog.Logger, run func(m *goose.Source, text string) error) error {
	pending, _, err := h.PendingMigrations(ctx, db)
	for _, m := range pending {
		began := time.Now()
		text, err := fs.ReadFile(h.Migrations, m.Path)
		if err == nil {
			err = run(m, string(text))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", m.Path, WithAdvice(err))
		}
		log.Debug("migration applied", "version", m.Version, "of", h.Name, "took", time.Since(began).String())
	}
	return err
}

// LastBreakingVersion returns the number of the last migration that its author has marked as breaking older releases. It considers
// only migrations up to version, and returns 0 if none is marked.
func (h History) LastBreakingVersion(version int64) (last int64, err error) {
	for _, s := range h.Provider.ListSources() {
		text, err := fs.ReadFile(h.Migrations, s.Path)
		if err != nil {
			return 0, err
		}
		if portable.BreaksOlderReleases(string(text)) && s.Version <= version {
			last = max(last, s.Version)
		}
	}
	return last, nil
}
