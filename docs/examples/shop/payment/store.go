package payment

import (
	"context"
	"database/sql"
	"errors"
)

// paymentStore records the result of each order's payment: paid, declined, overdue or released.
type paymentStore struct {
	db *sql.DB
}

func (s paymentStore) setState(ctx context.Context, orderID, state string) error {
	_, err := s.db.ExecContext(ctx, `INSERT INTO payments (order_id, state) VALUES ($1, $2)
		ON CONFLICT (order_id) DO UPDATE SET state = excluded.state`, orderID, state)
	return err
}

// state returns the recorded result of an order's payment, or "" if there is none yet.
func (s paymentStore) state(ctx context.Context, orderID string) (state string, err error) {
	err = s.db.QueryRowContext(ctx, "SELECT state FROM payments WHERE order_id = $1", orderID).Scan(&state)
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	return state, err
}
