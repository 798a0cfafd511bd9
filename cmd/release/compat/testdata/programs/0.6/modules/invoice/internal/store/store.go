// Package store has the SQL of the invoice module.
package store

import (
	"context"
	"database/sql"
	"embed"
	"errors"

	"holon/transport/status"
	"shop/modules/invoice"
)

// Migrations holds the module's goose migrations.
//
//go:embed migrations
var Migrations embed.FS

// Store reads and writes the module's tables. Its methods join the transaction of their context, if there is one.
type Store struct{ db *sql.DB }

// New returns the module's store. It runs no query, because the database is opened later.
func New(db *sql.DB) *Store { return &Store{db} }

// Insert adds a invoice, and returns it with its new ID.
func (s *Store) Insert(ctx context.Context, name string) (invoice.Invoice, error) {
	t := invoice.Invoice{Name: name}
	err := s.db.QueryRowContext(ctx, `INSERT INTO invoices (name) VALUES ($1) RETURNING id`, name).Scan(&t.ID)
	return t, err
}

// Find fails with status.NotFound for an unknown ID.
func (s *Store) Find(ctx context.Context, id int64) (t invoice.Invoice, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT id, name, noticed FROM invoices WHERE id = $1`, id).Scan(&t.ID, &t.Name, &t.Noticed)
	if errors.Is(err, sql.ErrNoRows) {
		return t, status.New(status.NotFound, "", "there is no invoice %d", id)
	}
	return t, err
}

// MarkNoticed sets a invoice's field Noticed.
func (s *Store) MarkNoticed(ctx context.Context, id int64) error {
	_, err := s.db.ExecContext(ctx, `UPDATE invoices SET noticed = true WHERE id = $1`, id)
	return err
}
