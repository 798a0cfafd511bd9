package storage

import (
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/deploy/migrate"
)

// IsUnique reports whether err is a violation of a primary key or a unique index.
func IsUnique(err error) bool {
	return postgres.IsUniqueViolation(err) || sqlite.IsUnique(err)
}

// UniqueKey names the primary key or unique index that err has violated, in the same form on both engines. It returns the table and the
// columns in lower case, as in "users(email)" or "follows(follower, followed)". For an index on an expression it returns the name of the
// index. It returns "" if IsUnique(err) is false.
func UniqueKey(err error) string {
	if !IsUnique(err) {
		return ""
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return pg.UniqueKey(e)
	}
	return sqlite.UniqueKey(err)
}

// NewerStoreError reports that this release must not write to a database, because a later release has made an incompatible change.
// This release has left the database unchanged.
//
// Its fields are Module, Path, Part, Needs, Knows, Release and This.
type NewerStoreError = migrate.NewerStoreError

// UnfinishedCopyError reports that a schema holds only some of a module's data, because a copy is still running or was interrupted.
//
// Its fields are Module and Where.
type UnfinishedCopyError = pg.UnfinishedCopyError

// GrantError reports that the node's database role lacks a privilege in a module's schema.
//
// Its fields are Module, Where, Grant and Err.
type GrantError = pg.GrantError

// NoSchemaError reports that the database has no schema for a module, and that the node must not or cannot create one.
//
// Its fields are Module, Where, Replaced and Grant.
type NoSchemaError = pg.NoSchemaError

// InFileError reports that a module's data is in an SQLite file in the data dir, and not in the configured PostgreSQL database.
//
// Its fields are Module, Path and Where.
type InFileError = pg.InFileError

// OtherProgramError reports that a different application has created the module's schema. If Params.NewStore is set, Open takes the
// schema over instead of returning this error.
//
// Its fields are Module, Where, Schema, Program and Others.
type OtherProgramError = pg.OtherProgramError

// ErrChangesLost reports that some changed pages of a database can no longer be read. The database was closed before its [Follower]
// could read or save them.
var ErrChangesLost = sqlite.ErrChangesLost

// ErrOtherProgram means that a PostgreSQL schema belongs to another program, and that [DB.Admit] has yet to decide.
var ErrOtherProgram = migrate.ErrOtherProgram

// UnfinishedRestoreError reports that a restore from a backup was interrupted while it replaced the database files. Running the
// restore again finishes it.
//
// Its fields are Dir and Swap.
type UnfinishedRestoreError = store.UnfinishedRestoreError

// LaterSchemaError reports that a later release has run migrations that this release does not have.
//
// Its fields are Module, Part, Path, Has and Knows.
type LaterSchemaError = migrate.LaterSchemaError

// ErrCorrupt matches every error that reports a damaged, missing or replaced database: *CorruptError, *LostStoreError and
// *OtherStoreError. After such an error on SQLite, all later writes fail with the same error. The file thus stays unchanged for a
// repair or a restore.
var ErrCorrupt = store.ErrCorrupt

// CorruptError reports that a module's SQLite file is damaged. It matches ErrCorrupt.
//
// Its fields are Module, Path and Err.
type CorruptError = store.CorruptError

// ErrInTransaction matches the error that Write and Read return when they are called inside a write function. A nested write would
// wait forever for the outer one, and a nested read would not see the outer write's changes.
var ErrInTransaction = write.ErrInTransaction

// ForeignError reports that the file or schema at Path holds something other than the data of Module.
//
// Its fields are Path, Module and Owner.
type ForeignError = store.ForeignError

// LostStoreError reports that a module's database is missing, although the data dir shows that it existed. Open does not create an
// empty database in its place, because users would find all their data gone. Params.NewStore overrides that. The error matches
// ErrCorrupt.
//
// Its fields are Module, Path, StoreID, Since, What, Journal and Server.
type LostStoreError = store.LostStoreError

// OtherStoreError reports that a module's database was replaced by a different database. Its ID differs from the ID that the data dir
// has saved. With Params.NewStore, Open accepts the database instead. The error matches ErrCorrupt.
//
// Its fields are Module, Path, StoreID, Known and Since.
type OtherStoreError = store.OtherStoreError
