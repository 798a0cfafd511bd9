// Package store implements core.Store and core.Tables with SQL, for SQLite and PostgreSQL. It holds no rules, and is internal to the
// order module. The SQL is in the folders migrations and queries, from which sqlc generates package db.
package store

import (
	"context"
	"embed"
	"io/fs"

	"holon/modules/order/internal/core"
	"holon/modules/order/internal/store/db"
	"holon/modules/storage"
)

//go:embed migrations
var migrationFiles embed.FS

// Migrations returns the module's goose migrations.
func Migrations() (fs.FS, error) { return fs.Sub(migrationFiles, "migrations") }

// New returns the module's store, which keeps its data in d. Call it before the database is opened.
func New(d *storage.DB) core.Store {
	return sqlStore{storage.As(storage.Bind(d, prepareQueries).MayRepeat(), func(q *db.Queries) core.Tables { return sqlTables{q} }), d.Shared()}
}

// sqlStore implements core.Store, which runs reads and transactions on the module's tables. View, Update and Join come from the
// embedded storage.Rows, which calls storage.Queries.
type sqlStore struct {
	*storage.Rows[*db.Queries, core.Tables]
	isPostgres bool
}

// ViewDurable runs a read that sees only data that will survive a database failover.
//
// On PostgreSQL it uses a write transaction, because a plain read may see a commit that has not reached the standby. On SQLite a plain
// read is enough, and it also works when the disk is full.
func (s sqlStore) ViewDurable(ctx context.Context, fn func(context.Context, core.Tables) error) error {
	if s.isPostgres {
		return s.Update(ctx, fn)
	}
	return s.View(ctx, fn)
}

func prepareQueries(ctx context.Context, c storage.DBTX) (*db.Queries, error) {
	return db.Prepare(ctx, c)
}
