package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
)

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
