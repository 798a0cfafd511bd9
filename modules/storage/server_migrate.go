package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"
	"github.com/pressly/goose/v3/lock"
)

// serverFolder is where migrations have those for a server, when their SQL is not the same.
const serverFolder = "postgres"

func hasServerFolder(migrations fs.FS) bool {
	_, err := fs.Stat(migrations, serverFolder)
	return !errors.Is(err, fs.ErrNotExist)
}

// forServer returns the migrations that a server gets.
func forServer(migrations fs.FS) (fs.FS, error) {
	if !hasServerFolder(migrations) {
		return migrations, nil
	}
	return fs.Sub(migrations, serverFolder)
}

// warnNotOnServer names the module's migrations that have no counterpart in the server's folder. It does so with files too, where the
// author sees it first. It can neither refuse nor run them: the folder may have their changes under another number.
func (d *DB) warnNotOnServer() error {
	if !hasServerFolder(d.migrations) {
		return nil
	}
	missing, err := fs.Glob(d.migrations, "*.sql")
	if err != nil {
		return err
	}
	ofServer, err := fs.Glob(d.migrations, serverFolder+"/*.sql")
	if err != nil {
		return err
	}
	for _, name := range ofServer {
		version, _ := goose.NumericComponent(name) // a name without one is refused when migrations are read
		missing = slices.DeleteFunc(missing, func(other string) bool { v, _ := goose.NumericComponent(other); return v == version })
	}
	if len(missing) > 0 {
		d.log.Warn("these migrations do not run on PostgreSQL, because the folder "+serverFolder+" has none with their numbers", "files", missing,
			"hint", `add each to that folder; where PostgreSQL needs no change, as a file with only the line "-- +goose Up"`)
	}
	return nil
}

// migrate brings the schema up to what this binary knows. Of several nodes that start at once one does it, and the others wait.
func (s *server) migrate(ctx context.Context) error {
	pool := s.patient()
	defer func() { _ = pool.Close() }() // its work is done
	histories := append([]part{}, s.db.parts...)
	histories = append(histories, part{s.db.module, s.db.migrations})
	for i, h := range histories {
		table := h.name + versionSuffix
		if i == len(histories)-1 {
			table = goose.DefaultTablename
		}
		if err := s.apply(ctx, pool, h, table); err != nil {
			return fmt.Errorf("migrate %s: %w", h.name, err)
		}
		if err := s.sortBytewise(ctx, pool, h); err != nil {
			return fmt.Errorf("migrate %s: %w", h.name, err)
		}
	}
	return nil
}

func (s *server) apply(ctx context.Context, pool *sql.DB, p part, table string) error {
	files, err := forServer(p.migrations)
	if err != nil {
		return err
	}
	versions, err := database.NewStore(goose.DialectPostgres, table)
	if err != nil {
		return err
	}
	h := history{name: p.name, migrations: files}
	h.provider, err = goose.NewProvider(goose.DialectCustom, pool, files, goose.WithStore(versions), goose.WithDisableGlobalRegistry(true),
		goose.WithAllowOutofOrder(hasServerFolder(p.migrations))) // for what warnNotOnServer asks to add
	if errors.Is(err, goose.ErrNoMigrations) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read migrations: %w", err)
	}
	s.db.doing("migrating "+h.name, 0)
	pending, err := h.provider.HasPending(ctx)
	if err != nil {
		return err
	}
	demand, err := s.newDemand(ctx, pool, h)
	if err == nil && (pending || demand > 0) {
		err = s.afterOlderNodes(ctx, func() error {
			return s.alone(ctx, pool, func() error { return s.upgrade(ctx, pool, h) })
		})
	}
	if err != nil {
		return err
	}
	return s.db.warnEdited(ctx, pool, h.name, files, h.provider)
}

// A node that finds another one migrating tries again after migrateAgain, and waits no longer than migrateWait.
const (
	migrateAgain = 50 * time.Millisecond
	migrateWait  = 5 * time.Minute
)

// alone runs work while no other node migrates the schema.
func (s *server) alone(ctx context.Context, pool *sql.DB, work func() error) error {
	locker, err := lock.NewPostgresTableLocker(lock.WithTableLogger(s.db.log), lock.WithTableLockTimeout(migrateAgain, uint64(migrateWait/migrateAgain)))
	if err != nil {
		return err
	}
	if err := locker.Lock(ctx, pool); err != nil {
		return fmt.Errorf("wait for other nodes that migrate: %w", err)
	}
	return errors.Join(work(), locker.Unlock(context.WithoutCancel(ctx), pool))
}
