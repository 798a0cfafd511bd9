// Package store implements the database access of the thing module.
package store

import (
	"context"
	"embed"
	"io/fs"

	"holon/cmd/internal/develop/scaffold/templates/new-module/thing"
	"holon/cmd/internal/develop/scaffold/templates/new-module/thing/internal/core"
	"holon/cmd/internal/develop/scaffold/templates/new-module/thing/internal/store/db"
	"holon/modules/storage"
)

//go:generate go run github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1 generate

//go:embed migrations
var embedded embed.FS

// Migrations returns the module's goose migrations.
func Migrations() (fs.FS, error) { return fs.Sub(embedded, "migrations") }

// New returns the module's store. It runs no query, because the database is opened later.
//
// MayRepeat declares that the module's write functions change nothing outside the database.
// On PostgreSQL many of them can then share a round trip and a commit.
func New(d *storage.DB) core.Store {
	prepare := func(ctx context.Context, c storage.DBTX) (*db.Queries, error) { return db.Prepare(ctx, c) }
	return storage.As(storage.Bind(d, prepare).MayRepeat(), func(q *db.Queries) core.Rows { return rows{q} })
}

// rows implements core.Rows with the queries that sqlc generates.
// It converts sqlc's row type directly to the contract's type Thing, so both must have the same fields.
type rows struct{ q *db.Queries }

func (r rows) Insert(ctx context.Context, name string) (thing.Thing, error) {
	row, err := r.q.InsertThing(ctx, name)
	return thing.Thing(row), err
}

func (r rows) Newest(ctx context.Context, limit int) ([]thing.Thing, error) {
	found, err := r.q.NewestThings(ctx, int32(limit)) //nolint:gosec // package core limits the value
	out := make([]thing.Thing, len(found))
	for i, row := range found {
		out[i] = thing.Thing(row)
	}
	return out, err
}

func (r rows) Notice(ctx context.Context, id int64) error { return r.q.NoticeThing(ctx, id) }
func (r rows) Remind(ctx context.Context, id int64) error { return r.q.RemindThing(ctx, id) }
