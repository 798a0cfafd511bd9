package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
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
func (d *DB) warnNotOnServer() {
	missing := inOrder(d.migrations)
	for _, name := range inOrder(forServer(d.migrations)) {
		missing = slices.DeleteFunc(missing, func(other string) bool { return versionOf(other) == versionOf(name) })
	}
	if len(missing) > 0 {
		d.log.Warn("these migrations do not run on PostgreSQL, because the folder "+serverFolder+" has none with their numbers", "files", missing,
			"hint", `add each to that folder; where PostgreSQL needs no change, as a file with only the line "-- +goose Up"`)
	}
}

// serverHistory is a history with the table that says how far it has come.
type serverHistory struct {
	history
	table string
}

// migrate brings the schema up to what this binary knows. Of several nodes that start at once one does it, and the others wait.
func (s *server) migrate(ctx context.Context, pool *sql.DB) error {
	for _, p := range s.db.partsAndModule() {
		if err := s.apply(ctx, pool, p); err != nil {
			return fmt.Errorf("migrate %s: %w", p.name, err)
		}
		if err := s.sortBytewise(ctx, pool, p); err != nil {
			return fmt.Errorf("migrate %s: %w", p.name, err)
		}
	}
	s.warnOutsideSchema(ctx, pool)
	return nil
}

func (s *server) apply(ctx context.Context, pool *sql.DB, p part) error {
	files := forServer(p.migrations)
	h := serverHistory{history{name: p.name, migrations: files}, s.table(p.table)}
	h.outOfOrder = func(*goose.Source) bool { return hasServerFolder(p.migrations) }
	store, err := database.NewStore(goose.DialectPostgres, h.table)
	if err != nil {
		return err
	}
	h.versions = versions{store, s}
	h.provider, err = newProvider(pool, files, h.versions)
	if errors.Is(err, goose.ErrNoMigrations) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read migrations: %w", err)
	}
	s.db.doing("migrating "+h.name, 0)
	switch behind, err := s.behind(ctx, pool, h); {
	case err != nil:
		return err
	case behind && s.undecided != nil:
		return s.undecided
	case s.undecided != nil:
		return nil
	case behind:
		err := s.afterOlderNodes(ctx, func() error {
			return s.alone(ctx, pool, func(ctx context.Context) error { return s.upgrade(ctx, pool, h) })
		})
		if err != nil {
			return err
		}
	}
	return s.db.warnEdited(ctx, pool, h.name, files, h.provider)
}

// behind reports whether upgrade has something to do. It writes nothing.
func (s *server) behind(ctx context.Context, pool *sql.DB, h serverHistory) (bool, error) {
	if there, err := hasTable(ctx, pool, h.table); err != nil || !there { // goose would make it, without the lock
		return true, err
	}
	if pending, _, err := h.pending(ctx, pool); err != nil || len(pending) > 0 {
		return true, err
	}
	demand, err := s.newDemand(ctx, pool, h.history)
	return demand > 0, err
}

// hasTable takes a name with the schema in it.
func hasTable(ctx context.Context, db querier, name string) (there bool, err error) {
	err = db.QueryRowContext(ctx, `SELECT to_regclass($1) IS NOT NULL`, name).Scan(&there)
	return there, err
}
