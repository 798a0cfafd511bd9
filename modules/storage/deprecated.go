package storage

import (
	"context"
	"time"

	"holon/modules/runtime/db/pg"
)

// Deprecated: Use [FileOwner].
//
//go:fix inline
type Heir = FileOwner

// Deprecated: Use [FileOwnerOf].
//
//go:fix inline
func HeirOf(dir string) (FileOwner, error) { return FileOwnerOf(dir) }

// Deprecated: Use [MakeReplacedDir].
//
//go:fix inline
func Aside(dataDir string) (name string, err error) { return MakeReplacedDir(dataDir) }

// Deprecated: Use [RestoreDir].
//
//go:fix inline
func Restoring(dataDir string) string { return RestoreDir(dataDir) }

// Deprecated: Use [DB.SetOwnershipCheck].
//
//go:fix inline
func (d *DB) Confirm(check func(context.Context) error) { d.SetOwnershipCheck(check) }

// Deprecated: Use [DB.Validate].
//
//go:fix inline
func (d *DB) Vet(ctx context.Context) error { return d.Validate(ctx) }

// Deprecated: Use [DB.NeedsMigration].
//
//go:fix inline
func (d *DB) Behind(ctx context.Context, db DBTX) (bool, error) { return d.NeedsMigration(ctx, db) }

// Deprecated: Use [DB.RecordHome].
//
//go:fix inline
func (d *DB) Settle(ctx context.Context, since time.Time, mark string) error {
	return d.RecordHome(ctx, since, mark)
}

// Deprecated: Use [DB.ClearPlaced].
//
//go:fix inline
func (d *DB) Accepted() { d.ClearPlaced() }

// Deprecated: Use [Cache].
//
//go:fix inline
type Known[V any] = Cache[V]

// Deprecated: Use [NewCache].
//
//go:fix inline
func NewKnown[V any](db *DB, size int) *Cache[V] { return NewCache[V](db, size) }

// Deprecated: Use [SchemaState].
//
//go:fix inline
type Standing = SchemaState

// Deprecated: Use [Server.SchemaStateOf].
func StandingOf(ctx context.Context, db DBTX, where, module string) (SchemaState, error) {
	return pg.ReadSchemaState(ctx, db, where, module, module)
}

// Deprecated: Use [Server.SchemaStateOf].
//
//go:fix inline
func (p Server) StandingOf(ctx context.Context, db DBTX, module string) (SchemaState, error) {
	return p.SchemaStateOf(ctx, db, module)
}

// Deprecated: Use [BindReadCommitted].
//
//go:fix inline
func BindLoose[Q any](db *DB, prepare func(context.Context, DBTX) (Q, error)) *Queries[Q] {
	return BindReadCommitted[Q](db, prepare)
}

// Deprecated: Use [MaxOpenFiles].
//
//go:fix inline
const Files = MaxOpenFiles

// Deprecated: Use [ViewLocked].
//
//go:fix inline
func Look(ctx context.Context, dataDir, module string, fn func(context.Context, DBTX) error) error {
	return ViewLocked(ctx, dataDir, module, fn)
}

// Deprecated: Use [AssignNewID].
//
//go:fix inline
func Renew(ctx context.Context, path, module string, tx DBTX) (storeID string, err error) {
	return AssignNewID(ctx, path, module, tx)
}

// Deprecated: Use [RecordFileOf].
//
//go:fix inline
func NoteOf(module string) string { return RecordFileOf(module) }

// Deprecated: Use [RecordStore].
//
//go:fix inline
func Remember(dataDir, module, storeID string) error { return RecordStore(dataDir, module, storeID) }

// Deprecated: Use [RecordServerStore].
//
//go:fix inline
func RememberServer(dataDir, module, storeID, server string) error {
	return RecordServerStore(dataDir, module, storeID, server)
}

// Deprecated: Use [RecordedStoreID].
//
//go:fix inline
func Remembered(dataDir, module string) (storeID string, err error) {
	return RecordedStoreID(dataDir, module)
}

// MayRepeat does nothing.
//
// Deprecated: Use [ExecOne] to save round trips.
func MayRepeat(*DB) {}

// MayRepeat does nothing, and returns q.
//
// Deprecated: SQLite sets a savepoint for every write function.
func (q *Queries[Q]) MayRepeat() *Queries[Q] { return q }
