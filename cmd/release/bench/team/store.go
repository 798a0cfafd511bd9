package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"

	"holon/cmd/release/bench/orderapi"
	"holon/modules/storage"
	"holon/transport/events"
)

const (
	claimKey = `INSERT INTO idempotency_keys (user_id, key, request_hash, response, created_at)
		VALUES ($1, $2, $3, $4, $5) ON CONFLICT DO NOTHING`
	insertOrder = `INSERT INTO orders (id, user_id, status, currency, items, total, created_at)
		SELECT $1, id, $3, $4, $5, $6, $7 FROM users WHERE id = $2`
)

// orderStore sends the same statements as the peer program, and publishes an event where the peer adds a job.
type orderStore struct {
	db     *sql.DB
	outbox *events.Outbox
}

// storedResponse returns the response that was stored for an idempotency key. It fails if the key was used with another request body.
func (s orderStore) storedResponse(ctx context.Context, o *orderapi.OrderRequest) (response []byte, err error) {
	var hash []byte
	err = s.db.QueryRowContext(ctx, `SELECT request_hash, response FROM idempotency_keys WHERE user_id = $1 AND key = $2`, o.UserID, o.Key).Scan(&hash, &response)
	if err == nil && !bytes.Equal(hash, o.Hash[:]) {
		return nil, orderapi.ErrInvalid
	}
	return response, err
}

// User reads a user with the sums of the orders.
func (s orderStore) User(ctx context.Context, id string) (u orderapi.User, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT id, name, email, order_count, order_total FROM users WHERE id = $1`, id).
		Scan(&u.ID, &u.Name, &u.Email, &u.OrderCount, &u.OrderTotals.EUR)
	if errors.Is(err, sql.ErrNoRows) {
		err = orderapi.ErrUnknownUser
	}
	return u, err
}

var errKeyTaken = errors.New("the idempotency key has a response")

// PlaceOrder writes the idempotency key, the order and its event in one transaction.
func (s orderStore) PlaceOrder(ctx context.Context, o *orderapi.OrderRequest) ([]byte, error) {
	items, err := json.Marshal(o.Items)
	if err != nil {
		return nil, err
	}
	at := o.CreatedAt.UnixMicro()
	err = storage.Transact(ctx, s.db, func(ctx context.Context) error {
		return errors.Join(
			storage.ExecOne(ctx, s.db, errKeyTaken, claimKey, o.UserID, o.Key, o.Hash[:], o.Response, at),
			storage.ExecOne(ctx, s.db, orderapi.ErrUnknownUser, insertOrder, o.ID, o.UserID, o.Status, o.Currency, string(items), o.Total, at),
			s.outbox.Publish(ctx, placedTopic.Fact(o.Order)))
	})
	if errors.Is(err, errKeyTaken) {
		return s.storedResponse(ctx, o)
	}
	return o.Response, err
}

// sums has the event handler, which adds an order to its user's sums.
type sums struct{ db *sql.DB }

func (s sums) add(ctx context.Context, o orderapi.Order) error {
	_, err := s.db.ExecContext(ctx, `UPDATE users SET order_count = order_count + 1, order_total = order_total + $2 WHERE id = $1`, o.UserID, o.Total)
	return err
}
