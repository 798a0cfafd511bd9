// Package store implements core.Store and core.Tables with SQL, for SQLite and PostgreSQL. It holds no rules, and is internal to the
// order module. The SQL is in the folders migrations and queries, from which sqlc generates package db.
//
// Both engines accept the same SQL, so times are stored as microseconds in a bigint. Orders are indexed by status, and stored responses
// (the table answers) by age, so that lists and the clean-up do not read whole tables. These indexes cost a few percent of an order's CPU
// time.
package store

import (
	"context"
	"embed"
	"io/fs"
	"log/slog"

	"holon/modules/order"
	"holon/modules/order/internal/core"
	"holon/modules/order/internal/store/db"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/transport/contract"
)

//go:embed migrations
var migrationFiles embed.FS

// Migrations returns the module's goose migrations.
func Migrations() (fs.FS, error) { return fs.Sub(migrationFiles, "migrations") }

// Store implements core.Store, which runs reads and transactions on the module's tables. View, Update and Join come from the embedded
// storage.Rows, which calls storage.Queries.
type Store struct {
	*storage.Rows[*sqlTables, core.Tables]
	// Replies keeps the results of requests with an idempotency key. It removes the expired ones between its Start and Stop.
	Replies *idempotency.Store
}

// New returns the module's store, which keeps its data in d. Call it before the database is opened.
func New(d *storage.DB, log *slog.Logger) *Store {
	prepare := func(ctx context.Context, c storage.DBTX) (*sqlTables, error) {
		q, err := db.Prepare(ctx, c)
		return &sqlTables{q: q, oneRow: db.New(execOne{storage.SQL(d)})}, err
	}
	return &Store{
		Rows:    storage.As(storage.Bind(d, prepare).MayRepeat(), func(t *sqlTables) core.Tables { return t }),
		Replies: idempotency.NewOnTable(d, "answers", log),
	}
}

// UpdateOnce runs fn in a transaction, and stores the resulting order under the idempotency key.
func (s *Store) UpdateOnce(ctx context.Context, operation string, once contract.Once, fn func(context.Context, core.Tables) (order.Order, error)) (order.Result, error) {
	o, replayed, err := idempotency.Do(ctx, s.Replies, operation, once, func(ctx context.Context) (o order.Order, err error) {
		err = s.Join(ctx, func(ctx context.Context, tables core.Tables) (err error) {
			o, err = fn(ctx, tables)
			return err
		})
		return o, err
	})
	return order.Result{Order: o, Replayed: replayed}, err
}
