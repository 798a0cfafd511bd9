package storage

import (
	"context"
	"fmt"
)

// LaterSchemaError says that a later release has migrated a database further than this one knows.
type LaterSchemaError struct {
	// Part is the module, or one of its parts such as the event log.
	Module, Part, Path string
	Has, Knows         int64
}

// Error names both versions.
func (e *LaterSchemaError) Error() string {
	return fmt.Sprintf("a later release has changed the schema of %s in %s (it is at %d, and this release knows %d)",
		e.Part, e.Path, e.Has, e.Knows)
}

// CheckSchema returns a *LaterSchemaError when a later release has migrated the open database. This one can work with it, but does not
// know all that it holds.
func (d *DB) CheckSchema(ctx context.Context) error {
	if !d.inFlight.Begin() {
		return d.notOpen()
	}
	defer d.inFlight.End()
	_, err := d.migrations.behind(ctx, d.engine.querier())
	return err
}

// Behind reports whether Open would migrate the store that db reads, or returns the error of CheckSchema. The DB need not be open.
func (d *DB) Behind(ctx context.Context, db DBTX) (bool, error) { return d.migrations.behind(ctx, db) }

func (s *migrationSet) behind(ctx context.Context, db querier) (behind bool, err error) {
	for _, h := range s.partsAndModule() {
		knows := s.knows(h.name)
		if knows == 0 {
			continue // a module that only listens has no tables of its own
		}
		var has int64
		if err := db.QueryRowContext(ctx, `SELECT coalesce(max(version_id), 0) FROM `+quoted(h.table)).Scan(&has); err != nil {
			return false, fmt.Errorf("read schema version of %s: %w", h.name, err)
		}
		if has > knows {
			return false, &LaterSchemaError{Module: s.module, Part: h.name, Path: s.location(), Has: has, Knows: knows}
		}
		behind = behind || has < knows
	}
	return behind, nil
}
