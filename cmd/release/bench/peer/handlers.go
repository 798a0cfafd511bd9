package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
)

const errInvalid = statusError(http.StatusUnprocessableEntity)

type item struct {
	SKU       string `json:"sku"`
	Quantity  int32  `json:"quantity"`
	UnitPrice int32  `json:"unit_price"`
}

type order struct {
	ID        uuid.UUID `json:"id"`
	UserID    string    `json:"user_id"`
	Status    string    `json:"status"`
	Currency  string    `json:"currency"`
	Items     []item    `json:"items"`
	Total     int64     `json:"total"`
	CreatedAt time.Time `json:"created_at"`
}

// parseOrder validates a request body, and fills in the fields that the server sets.
func parseOrder(body []byte, userID string) (o order, err error) {
	if json.Unmarshal(body, &o) != nil || o.Currency != "EUR" || len(o.Items) == 0 {
		return order{}, errInvalid
	}
	o.UserID, o.Status, o.Total, o.CreatedAt = userID, "created", 0, time.Now()
	for _, i := range o.Items {
		if i.SKU == "" || i.Quantity < 1 || i.UnitPrice < 0 {
			return order{}, errInvalid
		}
		o.Total += int64(i.Quantity) * int64(i.UnitPrice)
	}
	o.ID, err = uuid.NewV7()
	return o, err
}

// placeOrder writes the idempotency key, the order and its job in one transaction. A repeated request gets the first response.
func (s *server) placeOrder(r *http.Request, userID string) ([]byte, error) {
	ctx, key := r.Context(), r.Header.Get("Idempotency-Key")
	body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	if err != nil || key == "" {
		return nil, errInvalid
	}
	o, err := parseOrder(body, userID)
	if err != nil {
		return nil, err
	}
	response, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	hash := sha256.Sum256(body)
	err = pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		claimed, err := tx.Exec(ctx, `INSERT INTO idempotency_keys (user_id, key, request_hash, response) VALUES ($1, $2, $3, $4)
			ON CONFLICT DO NOTHING`, userID, key, hash[:], response)
		if err != nil {
			return err
		}
		if claimed.RowsAffected() == 0 {
			response, err = storedResponse(ctx, tx, userID, key, hash[:])
			return err
		}
		return s.insertOrder(ctx, tx, o)
	})
	return response, err
}

// storedResponse returns the response that was stored for an idempotency key. It fails if the key was used with another request body.
func storedResponse(ctx context.Context, tx pgx.Tx, userID, key string, hash []byte) (response []byte, err error) {
	var storedHash []byte
	err = tx.QueryRow(ctx, `SELECT request_hash, response FROM idempotency_keys WHERE user_id = $1 AND key = $2`, userID, key).Scan(&storedHash, &response)
	if err == nil && !bytes.Equal(storedHash, hash) {
		return nil, errInvalid
	}
	return response, err
}

// insertOrder stores the order and enqueues its job. The INSERT also checks that the user still exists.
func (s *server) insertOrder(ctx context.Context, tx pgx.Tx, o order) error {
	inserted, err := tx.Exec(ctx, `INSERT INTO orders (id, user_id, status, currency, items, total, created_at)
		SELECT $1, id, $3, $4, $5, $6, $7 FROM users WHERE id = $2`, o.ID, o.UserID, o.Status, o.Currency, o.Items, o.Total, o.CreatedAt)
	if err != nil {
		return err
	}
	if inserted.RowsAffected() == 0 {
		return statusError(http.StatusUnauthorized)
	}
	_, err = s.jobs.InsertTx(ctx, tx, orderPlaced{OrderID: o.ID, UserID: o.UserID, Total: o.Total}, nil)
	return err
}

// orderPlaced has the arguments of the job that countOrder runs.
type orderPlaced struct {
	OrderID uuid.UUID `json:"order_id"`
	UserID  string    `json:"user_id"`
	Total   int64     `json:"total"`
}

func (orderPlaced) Kind() string { return "order_placed" }

// countOrder adds an order to its user's totals in one statement. The order is counted once, even if River runs the job again.
func (s *server) countOrder(ctx context.Context, job *river.Job[orderPlaced]) error {
	_, err := s.pool.Exec(ctx, `WITH first AS (INSERT INTO counted_orders (user_id, order_id) VALUES ($1, $2) ON CONFLICT DO NOTHING RETURNING user_id)
		UPDATE users SET order_count = order_count + 1, order_total = order_total + $3 WHERE id = (SELECT user_id FROM first)`,
		job.Args.UserID, job.Args.OrderID, job.Args.Total)
	return err
}

func (s *server) getUser(r *http.Request, userID string) ([]byte, error) {
	if r.PathValue("id") != userID {
		return nil, statusError(http.StatusForbidden)
	}
	var u struct {
		ID          string `json:"id"`
		Name        string `json:"name"`
		Email       string `json:"email"`
		OrderCount  int64  `json:"order_count"`
		OrderTotals struct {
			EUR int64
		} `json:"order_totals"`
	}
	err := s.pool.QueryRow(r.Context(), `SELECT id, name, email, order_count, order_total FROM users WHERE id = $1`, userID).
		Scan(&u.ID, &u.Name, &u.Email, &u.OrderCount, &u.OrderTotals.EUR)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, statusError(http.StatusNotFound)
	} else if err != nil {
		return nil, err
	}
	return json.Marshal(u)
}
