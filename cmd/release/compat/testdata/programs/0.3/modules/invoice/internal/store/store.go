// Package store keeps the rows of the invoice module in its database.
package store

import (
	"context"
	"embed"
	"io/fs"

	"holon/modules/storage"
	"shop/modules/invoice"
	"shop/modules/invoice/internal/core"
	"shop/modules/invoice/internal/store/db"
)

//go:generate go run github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1 generate

//go:embed migrations
var embedded embed.FS

// Migrations returns the module's goose migrations.
func Migrations() (fs.FS, error) { return fs.Sub(embedded, "migrations") }

// New returns the store of a database that is not open yet.
func New(d *storage.DB) core.Store {
	prepare := func(ctx context.Context, c storage.DBTX) (*db.Queries, error) { return db.Prepare(ctx, c) }
	return storage.As(storage.Bind(d, prepare), func(q *db.Queries) core.Rows { return rows{q} })
}

// rows are core.Rows over the generated queries. A row converts to the type Invoice as long as both have the same fields.
type rows struct{ q *db.Queries }

func (r rows) Insert(ctx context.Context, name string) (invoice.Invoice, error) {
	row, err := r.q.InsertInvoice(ctx, name)
	return invoice.Invoice(row), err
}

func (r rows) Newest(ctx context.Context, limit int) ([]invoice.Invoice, error) {
	found, err := r.q.NewestInvoices(ctx, int32(limit)) //nolint:gosec // the core bounds it
	out := make([]invoice.Invoice, len(found))
	for i, row := range found {
		out[i] = invoice.Invoice(row)
	}
	return out, err
}

func (r rows) Notice(ctx context.Context, id int64) error { return r.q.NoticeInvoice(ctx, id) }
func (r rows) Remind(ctx context.Context, id int64) error { return r.q.RemindInvoice(ctx, id) }
