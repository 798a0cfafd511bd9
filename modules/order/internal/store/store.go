// Package store keeps the order module's rows in its database. It holds no rules.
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

// New returns the store of a database that is not open yet.
func New(d *storage.DB) core.Store {
	return store{storage.As(storage.Bind(d, prepare).MayRepeat(), func(q *db.Queries) core.Rows { return rows{q} }), d.Shared()}
}

type store struct {
	*storage.Rows[*db.Queries, core.Rows]
	isPostgres bool
}

// ViewDurable reads in a write on a server, where a plain read may see a commit that the standby lacks. A file shows only what is on disk,
// and can be read when that disk is full.
func (s store) ViewDurable(ctx context.Context, fn func(context.Context, core.Rows) error) error {
	if s.isPostgres {
		return s.Update(ctx, fn)
	}
	return s.View(ctx, fn)
}

func prepare(ctx context.Context, c storage.DBTX) (*db.Queries, error) { return db.Prepare(ctx, c) }
