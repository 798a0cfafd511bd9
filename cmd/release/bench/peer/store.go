package main

import (
	"bytes"
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"

	"holon/cmd/release/bench/orderapi"
)

// PlaceOrder writes the idempotency key, the order and its job in one transaction.
func (s *server) PlaceOrder(ctx context.Context, o *orderapi.OrderRequest) ([]byte, error) {
	response := o.Response
	err := pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		claimed, err := tx.Exec(ctx, `INSERT INTO idempotency_keys (user_id, key, request_hash, response) VALUES ($1, $2, $3, $4)
			ON CONFLICT DO NOTHING`, o.UserID, o.Key, o.Hash[:], response)
		if err != nil {
			return err
		}
		if claimed.RowsAffected() == 0 {
			response, err = storedResponse(ctx, tx, o.UserID, o.Key, o.Hash[:])
			return err
		}
		return s.insertOrder(ctx, tx, o.Order)
	})
	return response, err
}

// storedResponse returns the response that was stored for an idempotency key. It fails if the key was used with another request body.
func storedResponse(ctx context.Context, tx pgx.Tx, userID, key string, hash []byte) (response []byte, err error) {
	var storedHash []byte
	err = tx.QueryRow(ctx, `SELECT request_hash, response FROM idempotency_keys WHERE user_id = $1 AND key = $2`, userID, key).Scan(&storedHash, &response)
	if err == nil && !bytes.Equal(storedHash, hash) {
		return nil, orderapi.ErrInvalid
	}
	return response, err
}

// insertOrder stores the order and enqueues its job. The INSERT also checks that the user still exists.
func (s *server) insertOrder(ctx context.Context, tx pgx.Tx, o orderapi.Order) error {
	inserted, err := tx.Exec(ctx, `INSERT INTO orders (id, user_id, status, currency, items, total, created_at)
		SELECT $1, id, $3, $4, $5, $6, $7 FROM users WHERE id = $2`, o.ID, o.UserID, o.Status, o.Currency, o.Items, o.Total, o.CreatedAt)
	if err != nil {
		return err
	}
	if inserted.RowsAffected() == 0 {
		return orderapi.ErrUnknownUser
	}
	_, err = s.jobs.InsertTx(ctx, tx, orderPlaced{OrderID: o.ID, UserID: o.UserID, Total: o.Total}, nil)
	return err
}

// orderPlaced has the arguments of the job that countOrder runs.
type orderPlaced struct {
	OrderID string `json:"order_id"`
	UserID  string `json:"user_id"`
	Total   int64  `json:"total"`
}

func (orderPlaced) Kind() string { return "order_placed" }

// countOrder adds an order to its user's totals in one statement. The order is counted once, even if River runs the job again.
func (s *server) countOrder(ctx context.Context, job *river.Job[orderPlaced]) error {
	_, err := s.pool.Exec(ctx, `WITH first AS (INSERT INTO counted_orders (user_id, order_id) VALUES ($1, $2) ON CONFLICT DO NOTHING RETURNING user_id)
		UPDATE users SET order_count = order_count + 1, order_total = order_total + $3 WHERE id = (SELECT user_id FROM first)`,
		job.Args.UserID, job.Args.OrderID, job.Args.Total)
	return err
}

// User reads a user with the sums of the orders.
func (s *server) User(ctx context.Context, id string) (u orderapi.User, err error) {
	err = s.pool.QueryRow(ctx, `SELECT id, name, email, order_count, order_total FROM users WHERE id = $1`, id).
		Scan(&u.ID, &u.Name, &u.Email, &u.OrderCount, &u.OrderTotals.EUR)
	if errors.Is(err, pgx.ErrNoRows) {
		err = orderapi.ErrUnknownUser
	}
	return u, err
}
