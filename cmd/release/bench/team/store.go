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

// PlaceOrder writes the idempotency key, the order and its event in one transaction.
func (s orderStore) PlaceOrder(ctx context.Context, o *orderapi.OrderRequest) (response []byte, err error) {
	err = storage.Transact(ctx, s.db, func(ctx context.Context) error {
		response = o.Response
		claimed, err := rowsAffected(s.db.ExecContext(ctx, claimKey, o.UserID, o.Key, o.Hash[:], response, o.CreatedAt.UnixMicro()))
		if err != nil {
			return err
		}
		if claimed == 0 {
			response, err = s.storedResponse(ctx, o)
			return err
		}
		return s.insertOrder(ctx, o.Order)
	})
	return response, err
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

// insertOrder stores the order and publishes its event. The INSERT also checks that the user still exists.
func (s orderStore) insertOrder(ctx context.Context, o orderapi.Order) error {
	items, err := json.Marshal(o.Items)
	if err != nil {
		return err
	}
	inserted, err := rowsAffected(s.db.ExecContext(ctx, insertOrder, o.ID, o.UserID, o.Status, o.Currency, string(items), o.Total, o.CreatedAt.UnixMicro()))
	if err != nil {
		return err
	}
	if inserted == 0 {
		return orderapi.ErrUnknownUser
	}
	return s.outbox.Publish(ctx, placedTopic.Fact(o))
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

func rowsAffected(result sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// execOneStore is an orderStore that states the row counts that it needs, instead of reading them.
type execOneStore struct{ orderStore }

var errKeyTaken = errors.New("the idempotency key has a response")

// PlaceOrder writes the idempotency key, the order and its event in one transaction.
func (s execOneStore) PlaceOrder(ctx context.Context, o *orderapi.OrderRequest) ([]byte, error) {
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

// sums has two event handlers with the same effect: each adds an order to its user's sums.
type sums struct{ db *sql.DB }

func (s sums) add(ctx context.Context, o orderapi.Order) error {
	_, err := s.db.ExecContext(ctx, `UPDATE users SET order_count = order_count + 1, order_total = order_total + $2 WHERE id = $1`, o.UserID, o.Total)
	return err
}

func (s sums) readThenWrite(ctx context.Context, o orderapi.Order) error {
	var count, total int64
	if err := s.db.QueryRowContext(ctx, `SELECT order_count, order_total FROM users WHERE id = $1`, o.UserID).Scan(&count, &total); err != nil {
		return err
	}
	_, err := s.db.ExecContext(ctx, `UPDATE users SET order_count = $2, order_total = $3 WHERE id = $1`, o.UserID, count+1, total+o.Total)
	return err
}
