package payment

import (
	"context"
	"database/sql"
	"errors"
)

// book remembers what became of the payment of each order.
type book struct {
	db *sql.DB
}

func (b book) note(ctx context.Context, id, state string) error {
	_, err := b.db.ExecContext(ctx, `INSERT INTO payments (order_id, state) VALUES ($1, $2)
		ON CONFLICT (order_id) DO UPDATE SET state = excluded.state`, id, state)
	return err
}

// state is empty while nothing is decided.
func (b book) state(ctx context.Context, id string) (state string, err error) {
	err = b.db.QueryRowContext(ctx, "SELECT state FROM payments WHERE order_id = $1", id).Scan(&state)
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	return state, err
}
