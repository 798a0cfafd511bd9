package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"

	"holon/modules/storage/postgres"
)

// serverTables are this package's own. Nodes that start at once make them at once, so each statement is one that may be repeated.
var serverTables = [...]string{
	`CREATE TABLE IF NOT EXISTS holon_store (
		id bigint PRIMARY KEY CHECK (id = 1), module text NOT NULL, store_id text NOT NULL, created_at bigint NOT NULL, release text NOT NULL)`,
}

// NoSchemaError says that the database was not made ready for a module.
type NoSchemaError struct {
	Module, Where string
	// Replaced is the schema under the name that it got when its data was moved to files, "" when it never had any.
	Replaced string
}

// Error says whether there was a schema.
func (e *NoSchemaError) Error() string {
	if e.Replaced != "" {
		return fmt.Sprintf("the data of module %s was moved from the database at %s to files; what was there is in schema %s", e.Module, e.Where, e.Replaced)
	}
	return fmt.Sprintf("the database at %s was not made ready for module %s", e.Where, e.Module)
}

// InFileError says that a module's data is in a file of the data dir, and that the database which was asked for has none of it.
type InFileError struct {
	Module, Path, Where string
}

// Error names both places.
func (e *InFileError) Error() string {
	return fmt.Sprintf("the data of module %s is in the file %s, and not in the database at %s", e.Module, e.Path, e.Where)
}

// identify checks that the database is fit for the module, gives a new schema its identity and reads that of one that has one.
func (s *server) identify(ctx context.Context) error {
	patient := s.patient()
	defer func() { _ = patient.Close() }() // its work is done
	var there, syncs bool
	if err := patient.QueryRowContext(ctx, `SELECT current_schema() IS NOT NULL, current_setting('fsync')::bool`).Scan(&there, &syncs); err != nil {
		return err
	}
	if !syncs {
		s.db.log.Warn("the database server runs with fsync=off: a crash of its machine can lose answered writes and corrupt the database",
			"at", s.where.Where(), "hint", "set fsync=on in its postgresql.conf")
	}
	if !there {
		none := &NoSchemaError{Module: s.db.module, Where: s.where.Where()}
		err := patient.QueryRowContext(ctx, `SELECT coalesce(max(nspname::text), '') FROM pg_namespace WHERE starts_with(nspname, $1)`,
			ReplacedSchema(s.schema(), ReplacedPrefix)).Scan(&none.Replaced)
		return errors.Join(err, none)
	}
	id, err := s.identity(ctx, patient)
	if err != nil {
		return err
	}
	known, err := s.db.recall()
	if err != nil {
		return err
	}
	if known != nil && known.StoreID != id.storeID && sizeOf(s.db.path) > 0 {
		return &InFileError{Module: s.db.module, Path: s.db.path, Where: s.where.Where()}
	}
	if known != nil && known.StoreID != id.storeID {
		return &OtherStoreError{Module: s.db.module, Path: s.where.Where(), StoreID: id.storeID, Known: known.StoreID, Since: known.Since}
	}
	s.db.identity.Store(id)
	return nil
}

// identity returns that of the schema, which the first node to come writes.
func (s *server) identity(ctx context.Context, patient *sql.DB) (*identity, error) {
	for _, table := range serverTables {
		if err := persist(ctx, func() error { _, err := patient.ExecContext(ctx, table); return err }); err != nil {
			return nil, fmt.Errorf("make the tables of the store: %w", err)
		}
	}
	id, err := uuid.NewV7()
	if err != nil {
		return nil, err
	}
	owner, mine := "", s.owner()
	found := &identity{}
	err = persist(ctx, func() error {
		_, err := patient.ExecContext(ctx, `INSERT INTO holon_store (id, module, store_id, created_at, release) VALUES (1, $1, $2, $3, $4)
			ON CONFLICT DO NOTHING`, mine, id.String(), time.Now().UnixMicro(), s.db.version)
		if err == nil {
			err = patient.QueryRowContext(ctx, `SELECT module, store_id FROM holon_store`).Scan(&owner, &found.storeID)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the identity of the store: %w", err)
	}
	switch owner, _, _ = strings.Cut(owner, ofRelease); owner {
	case mine:
		return found, s.checkNeeds(ctx, patient)
	case s.db.module + unfinished:
		return nil, &UnfinishedCopyError{Module: s.db.module, Where: s.where.Where()}
	default:
		return nil, &ForeignError{Path: s.where.Where(), Module: s.db.module, Owner: owner}
	}
}

// owner is whom the schema must belong to.
func (s *server) owner() string {
	if s.copying {
		return s.db.module + unfinished
	}
	return s.db.module
}

// persist repeats a statement that another node has come before.
func persist(ctx context.Context, do func() error) error {
	for tries := 0; ; tries++ {
		err := do()
		if tries == 20 || ctx.Err() != nil || postgres.KindOf(err) != postgres.Again && !postgres.IsThere(err) {
			return err
		}
		select {
		case <-ctx.Done():
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// patient returns a pool without time limits, for what changes the schema.
func (s *server) patient() *sql.DB {
	return s.where.Open(postgres.Role{Schema: s.schema(), Name: s.sessionName("schema"), Loose: true, Patient: true}, 4)
}
