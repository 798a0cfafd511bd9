package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"
)

// serverFolder is where migrations have those for a server, when their SQL is not the same.
const serverFolder = "postgres"

func hasServerFolder(migrations fs.FS) bool {
	_, err := fs.Stat(migrations, serverFolder)
	return !errors.Is(err, fs.ErrNotExist)
}

// forServer returns the migrations that a server gets.
func forServer(migrations fs.FS) fs.FS {
	if hasServerFolder(migrations) {
		migrations, _ = fs.Sub(migrations, serverFolder) // it fails only for an invalid name
	}
	return migrations
}

// warnNotOnServer names the module's migrations that have no counterpart in the server's folder. It does so with files too, where the
// author sees it first. It can neither refuse nor run them: the folder may have their changes under another number.
func (s *migrationSet) warnNotOnServer() {
	missing := inOrder(s.own)
	for _, name := range inOrder(forServer(s.own)) {
		missing = slices.DeleteFunc(missing, func(other string) bool { return versionOf(other) == versionOf(name) })
	}
	if len(missing) > 0 {
		s.log.Warn("these migrations do not run on PostgreSQL, because the folder "+serverFolder+" has none with their numbers", "files", missing,
			"hint", `add each to that folder; where PostgreSQL needs no change, as a file with only the line "-- +goose Up"`)
	}
}

// migrate brings the schema up to what this binary knows. Of several nodes that start at once one does it, and the others wait.
func (s *postgresMigrator) migrate(ctx context.Context) error {
	for _, p := range s.schema.migrations.partsAndModule() {
		if err := s.apply(ctx, p); err != nil {
			return fmt.Errorf("migrate %s: %w", p.name, err)
		}
		if err := s.sortBytewise(ctx, p); err != nil {
			return fmt.Errorf("migrate %s: %w", p.name, err)
		}
	}
	s.warnOutsideSchema(ctx)
	return nil
}

func (s *postgresMigrator) apply(ctx context.Context, p part) error {
	files := forServer(p.migrations)
	h := history{name: p.name, migrations: files}
	h.outOfOrder = func(*goose.Source) bool { return hasServerFolder(p.migrations) }
	store, err := database.NewStore(goose.DialectPostgres, s.schema.table(p.table))
	if err != nil {
		return err
	}
	h.versions = versions{store, &s.lock}
	h.provider, err = newProvider(s.pool, files, h.versions)
	if errors.Is(err, goose.ErrNoMigrations) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read migrations: %w", err)
	}
	s.progress.doing("migrating "+h.name, 0)
	switch behind, err := s.behind(ctx, h); {
	case err != nil:
		return err
	case behind && s.undecided != nil:
		return s.undecided
	case s.undecided != nil:
		return nil
	case behind:
		err := s.afterOlderNodes(ctx, func() error {
			return s.lock.alone(ctx, s.pool, func(ctx context.Context) error { return s.upgrade(ctx, h) })
		})
		if err != nil {
			return err
		}
	}
	return s.schema.migrations.warnEdited(ctx, s.pool, h.name, files, h.provider)
}

// behind reports whether upgrade has something to do. It writes nothing.
func (s *postgresMigrator) behind(ctx context.Context, h history) (bool, error) {
	if there, err := hasTable(ctx, s.pool, h.versions.Tablename()); err != nil || !there { // goose would make it, without the lock
		return true, err
	}
	if pending, _, err := h.pending(ctx, s.pool); err != nil || len(pending) > 0 {
		return true, err
	}
	demand, err := s.newDemand(ctx, h)
	return demand > 0, err
}

// hasTable takes a name with the schema in it.
func hasTable(ctx context.Context, db querier, name string) (there bool, err error) {
	err = db.QueryRowContext(ctx, `SELECT to_regclass($1) IS NOT NULL`, name).Scan(&there)
	return there, err
}

// postgresMigrator runs the pending migrations on a schema, while other nodes may be using the schema or starting too.
type postgresMigrator struct {
	schema *postgresSchema
	// pool has the one connection on which migrations run.
	pool     *sql.DB
	lock     migrationLock
	log      *slog.Logger
	progress *openProgress
	// undecided is postgresSetup.undecided. If it is set, the schema must not be changed.
	undecided *OtherProgramError
}
