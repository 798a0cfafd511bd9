// Package store has the SQL of the invoice module.
package store

import (
	"context"
	"database/sql"
	"embed"
	"errors"

	"holon/modules/storage"
	"holon/transport/status"
	"shop/modules/invoice"
	"shop/modules/invoice/internal/core"
)

// Migrations holds the module's goose migrations.
//
//go:embed migrations
var Migrations embed.FS

// New returns the module's store. It runs no query, because the database is opened later.
func New(db *sql.DB) core.Store { return sqlStore{db} }

type sqlStore struct{ db *sql.DB }

func (s sqlStore) Transact(ctx context.Context, fn func(context.Context) error) error {
	return storage.Transact(ctx, s.db, fn)
}

func (s sqlStore) Insert(ctx context.Context, name string) (invoice.Invoice, error) {
	t := invoice.Invoice{Name: name}
	err := s.db.QueryRowContext(ctx, `INSERT INTO invoices (name) VALUES ($1) RETURNING id`, name).Scan(&t.ID)
	return t, err
}

func (s sqlStore) Find(ctx context.Context, id int64) (t invoice.Invoice, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT id, name, noticed FROM invoices WHERE id = $1`, id).Scan(&t.ID, &t.Name, &t.Noticed)
	if errors.Is(err, sql.ErrNoRows) {
		return t, status.New(status.NotFound, "", "there is no invoice %d", id)
	}
	return t, err
}

func (s sqlStore) MarkNoticed(ctx context.Context, id int64) error {
	_, err := s.db.ExecContext(ctx, `UPDATE invoices SET noticed = true WHERE id = $1`, id)
	return err
}
