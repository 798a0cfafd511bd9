package main

import (
	"context"
	"database/sql"
	"net/http"

	"holon/cmd/release/bench/shop"
	"holon/modules/storage"
	"holon/transport/events"
)

type service struct {
	db     *sql.DB
	outbox *events.Outbox
}

func newService(db *sql.DB, outbox *events.Outbox) *service {
	return &service{db: db, outbox: outbox}
}

func newHandler(s *service) http.Handler {
	mux := shop.NewMux(sqlDB{s.db})
	mux.Handle("POST /orders", shop.CreateHandler(s.placeOrder))
	mux.Handle("POST /reviews", shop.CreateHandler(s.addReview))
	return mux
}

func (s *service) placeOrder(ctx context.Context, o *shop.Order) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error {
		if err := shop.InsertOrder(ctx, sqlDB{s.db}, o); err != nil {
			return err
		}
		return s.outbox.Publish(ctx, orderedTopic.Fact(*o))
	})
}

func (s *service) countOrder(ctx context.Context, o shop.Order) error {
	return shop.CountOrder(ctx, sqlDB{s.db}, o)
}

func (s *service) addReview(ctx context.Context, r *shop.Review) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error {
		if err := shop.InsertReview(ctx, sqlDB{s.db}, r); err != nil {
			return err
		}
		return s.outbox.Publish(ctx, reviewedTopic.Fact(*r))
	})
}

func (s *service) countReview(ctx context.Context, r shop.Review) error {
	return shop.CountReview(ctx, sqlDB{s.db}, r)
}

// sqlDB implements shop.DB with database/sql.
type sqlDB struct{ db *sql.DB }

func (d sqlDB) Exec(ctx context.Context, statement string, args ...any) error {
	_, err := d.db.ExecContext(ctx, statement, args...)
	return err
}

func (d sqlDB) QueryRow(ctx context.Context, query string, args ...any) shop.Row {
	return d.db.QueryRowContext(ctx, query, args...)
}

func (d sqlDB) ForEachRow(ctx context.Context, scan func(shop.Row) error, query string, args ...any) error {
	rows, err := d.db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports a failure
	for rows.Next() {
		if err := scan(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}
