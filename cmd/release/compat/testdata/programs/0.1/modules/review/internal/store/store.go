// Package store keeps the rows of module review.
package store

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"io/fs"
	"time"

	"holon/modules/review"
	"holon/modules/review/internal/core"
	"holon/modules/storage"
)

//go:embed migrations/*.sql
var embedded embed.FS

// Migrations returns the module's goose migrations.
func Migrations() (fs.FS, error) { return fs.Sub(embedded, "migrations") }

// New returns the store of a database that is not open yet.
func New(d *storage.DB) core.Store {
	return storage.As(storage.Bind(d, prepare), func(q *queries) core.Rows { return rows{q} })
}

// queries are what sqlc would have made.
type queries struct{ insert, of, before, buyer, addBuyer, forget *sql.Stmt }

func prepare(ctx context.Context, db storage.DBTX) (*queries, error) {
	q := &queries{}
	for stmt, text := range map[**sql.Stmt]string{
		&q.insert:   `INSERT INTO reviews (id, user_id, sku, stars, body, once, created_at) VALUES ($1, $2, $3, $4, $5, $6, $7)`,
		&q.of:       `SELECT id, user_id, sku, stars, body, created_at, once FROM reviews WHERE user_id = $1 AND sku = $2`,
		&q.before:   `SELECT id, user_id, sku, stars, body, created_at FROM reviews WHERE sku = $1 AND id < $2 ORDER BY id DESC LIMIT $3`,
		&q.buyer:    `SELECT count(*) FROM buyers WHERE user_id = $1 AND sku = $2`,
		&q.addBuyer: `INSERT INTO buyers (user_id, sku) VALUES ($1, $2) ON CONFLICT DO NOTHING`,
		&q.forget:   `DELETE FROM reviews WHERE user_id = $1`,
	} {
		var err error
		if *stmt, err = db.PrepareContext(ctx, text); err != nil {
			return nil, err
		}
	}
	return q, nil
}

type rows struct{ q *queries }

func (r rows) Insert(ctx context.Context, v review.Review, once string) error {
	_, err := r.q.insert.ExecContext(ctx, v.ID, v.UserID, v.SKU, v.Stars, v.Text, once, v.CreatedAt.UnixMicro())
	if storage.IsUnique(err) {
		return core.ErrTwice
	}
	return err
}

func (r rows) Of(ctx context.Context, userID, sku string) (v review.Review, once string, err error) {
	v, err = read(r.q.of.QueryRowContext(ctx, userID, sku), &once)
	return v, once, err
}

func (r rows) Before(ctx context.Context, sku, before string, limit int) (out []review.Review, err error) {
	if before == "" {
		before = "~"
	}
	found, err := r.q.before.QueryContext(ctx, sku, before, limit)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, found.Close()) }()
	out = []review.Review{}
	for found.Next() {
		v, err := read(found)
		if err != nil {
			return nil, err
		}
		out = append(out, v)
	}
	return out, found.Err()
}

func read(row interface{ Scan(into ...any) error }, more ...any) (v review.Review, err error) {
	var at int64
	err = row.Scan(append([]any{&v.ID, &v.UserID, &v.SKU, &v.Stars, &v.Text, &at}, more...)...)
	v.CreatedAt = time.UnixMicro(at).UTC()
	return v, err
}

func (r rows) Buyer(ctx context.Context, userID, sku string) (bool, error) {
	var n int
	err := r.q.buyer.QueryRowContext(ctx, userID, sku).Scan(&n)
	return n > 0, err
}

func (r rows) AddBuyer(ctx context.Context, userID, sku string) error {
	_, err := r.q.addBuyer.ExecContext(ctx, userID, sku)
	return err
}

func (r rows) Forget(ctx context.Context, userID string) error {
	_, err := r.q.forget.ExecContext(ctx, userID)
	return err
}
