package main

import (
	"context"
	"net/http"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/riverqueue/river"

	"holon/cmd/release/bench/shop"
)

// receiptsTable lists the orders that are counted, because River may run a job again. holon keeps such receipts itself.
const receiptsTable = `CREATE TABLE counted_orders (order_id bigint PRIMARY KEY)`

// setUpShop creates the tables of ../shop, adds its worker, and returns its routes.
func (s *server) setUpShop(ctx context.Context, workers *river.Workers) (http.Handler, error) {
	tables, err := shop.Migrations.ReadFile("migrations/00001_shop.sql")
	if err != nil {
		return nil, err
	}
	if _, err := s.pool.Exec(ctx, string(tables)+receiptsTable); err != nil {
		return nil, err
	}
	river.AddWorker(workers, river.WorkFunc(s.countShopOrder))
	mux := shop.NewMux(pgxDB{s.pool})
	mux.Handle("POST /orders", shop.CreateHandler(s.placeShopOrder))
	return mux, nil
}

// shopOrderPlaced has the arguments of the job that countShopOrder runs.
type shopOrderPlaced struct{ shop.Order }

func (shopOrderPlaced) Kind() string { return "shop_order_placed" }

func (s *server) placeShopOrder(ctx context.Context, o *shop.Order) error {
	return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		if err := shop.InsertOrder(ctx, pgxDB{tx}, o); err != nil {
			return err
		}
		_, err := s.jobs.InsertTx(ctx, tx, shopOrderPlaced{*o}, nil)
		return err
	})
}

func (s *server) countShopOrder(ctx context.Context, job *river.Job[shopOrderPlaced]) error {
	return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		receipt, err := tx.Exec(ctx, `INSERT INTO counted_orders (order_id) VALUES ($1) ON CONFLICT DO NOTHING`, job.Args.ID)
		if err != nil {
			return err
		}
		if receipt.RowsAffected() == 0 {
			return nil
		}
		return shop.CountOrder(ctx, pgxDB{tx}, job.Args.Order)
	})
}

// querier is a pool or a transaction.
type querier interface {
	Exec(ctx context.Context, statement string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, query string, args ...any) (pgx.Rows, error)
	QueryRow(ctx context.Context, query string, args ...any) pgx.Row
}

// pgxDB implements shop.DB with pgx.
type pgxDB struct{ db querier }

func (d pgxDB) Exec(ctx context.Context, statement string, args ...any) error {
	_, err := d.db.Exec(ctx, statement, args...)
	return err
}

func (d pgxDB) QueryRow(ctx context.Context, query string, args ...any) shop.Row {
	return d.db.QueryRow(ctx, query, args...)
}

func (d pgxDB) ForEachRow(ctx context.Context, scan func(shop.Row) error, query string, args ...any) error {
	rows, err := d.db.Query(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := scan(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}
