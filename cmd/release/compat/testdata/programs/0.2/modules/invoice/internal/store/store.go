// Package store keeps the rows of the invoice module in its database.
package store

import (
	"context"
	"embed"
	"io/fs"
	"time"

	"holon/modules/storage"
	"shop/modules/invoice"
	"shop/modules/invoice/internal/core"
	"shop/modules/invoice/internal/store/db"
)

//go:embed migrations/*.sql
var embedded embed.FS

// Migrations returns the module's goose migrations.
func Migrations() (fs.FS, error) { return fs.Sub(embedded, "migrations") }

// New returns the store of a database that is not open yet.
func New(d *storage.DB) core.Store {
	prepare := func(ctx context.Context, c storage.DBTX) (*db.Queries, error) { return db.Prepare(ctx, c) }
	return storage.As(storage.Bind(d, prepare), func(q *db.Queries) core.Rows { return rows{q} })
}

// rows are core.Rows over the generated queries. Times are stored as microseconds since 1970.
type rows struct{ q *db.Queries }

func (r rows) Insert(ctx context.Context, t invoice.Invoice) error {
	return r.q.InsertInvoice(ctx, db.InsertInvoiceParams{
		ID: t.ID, Name: t.Name, Noticed: t.Noticed, Reminded: t.Reminded, CreatedAt: t.CreatedAt.UnixMicro(), Version: t.Version,
	})
}

func (r rows) Newest(ctx context.Context, limit int) ([]invoice.Invoice, error) {
	found, err := r.q.NewestInvoices(ctx, int32(limit)) //nolint:gosec // the core bounds it
	out := make([]invoice.Invoice, len(found))
	for i, t := range found {
		out[i] = invoice.Invoice{
			ID: t.ID, Name: t.Name, Noticed: t.Noticed, Reminded: t.Reminded, CreatedAt: time.UnixMicro(t.CreatedAt).UTC(), Version: t.Version,
		}
	}
	return out, err
}

func (r rows) Notice(ctx context.Context, id string) error { return r.q.NoticeInvoice(ctx, id) }
func (r rows) Remind(ctx context.Context, id string) error { return r.q.RemindInvoice(ctx, id) }
