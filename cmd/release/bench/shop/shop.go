// Package shop has the schema, the SQL and the HTTP API of BenchmarkUsual. The programs ../usual and ../peer both use it, so they differ
// only in their drivers, their transactions, and how they run work in the background.
//
// Every function gives correct results at READ COMMITTED.
package shop

import (
	"context"
	"embed"
	"errors"
)

// Migrations has the schema, as a goose migration that is also plain SQL for PostgreSQL.
//
//go:embed migrations
var Migrations embed.FS

// Row is a row of a query's result.
type Row interface {
	Scan(dest ...any) error
}

// DB runs statements through database/sql or pgx.
type DB interface {
	Exec(ctx context.Context, statement string, args ...any) error
	QueryRow(ctx context.Context, query string, args ...any) Row
	// ForEachRow calls scan for each row of the query's result.
	ForEachRow(ctx context.Context, scan func(Row) error, query string, args ...any) error
}

// Order is an order for one product. InsertOrder sets its ID.
type Order struct {
	ID         int64 `json:"id"`
	CustomerID int64 `json:"customer_id"`
	ProductID  int64 `json:"product_id"`
	Quantity   int64 `json:"quantity"`
}

var errSoldOut = errors.New("the product is sold out")

// InsertOrder takes the product from the stock, and stores the order. Call it in a transaction.
func InsertOrder(ctx context.Context, db DB, o *Order) error {
	var address string
	err := db.QueryRow(ctx, `SELECT address FROM customers WHERE id = $1`, o.CustomerID).Scan(&address)
	if err != nil {
		return err
	}
	var price, stock int64
	err = db.QueryRow(ctx, `SELECT price, stock FROM products WHERE id = $1`, o.ProductID).Scan(&price, &stock)
	if err != nil {
		return err
	}
	if stock < o.Quantity {
		return errSoldOut
	}
	err = db.QueryRow(ctx, `INSERT INTO orders (customer_id, address, total) VALUES ($1, $2, $3) RETURNING id`,
		o.CustomerID, address, price*o.Quantity).Scan(&o.ID)
	if err != nil {
		return err
	}
	err = db.Exec(ctx, `INSERT INTO order_lines (order_id, product_id, quantity, price) VALUES ($1, $2, $3, $4)`,
		o.ID, o.ProductID, o.Quantity, price)
	if err != nil {
		return err
	}
	// This statement comes last, because other orders for the product wait for its lock until the commit.
	return db.Exec(ctx, `UPDATE products SET stock = stock - $2 WHERE id = $1`, o.ProductID, o.Quantity)
}

// CountOrder adds a stored order to its customer's sums. The caller must ensure that it commits once for each order.
func CountOrder(ctx context.Context, db DB, o Order) error {
	var total int64
	err := db.QueryRow(ctx, `SELECT total FROM orders WHERE id = $1`, o.ID).Scan(&total)
	if err != nil {
		return err
	}
	return db.Exec(ctx, `UPDATE customers SET order_count = order_count + 1, order_total = order_total + $2 WHERE id = $1`,
		o.CustomerID, total)
}

// Review is a customer's opinion of a product. InsertReview sets its ID.
type Review struct {
	ID         int64 `json:"id"`
	CustomerID int64 `json:"customer_id"`
	ProductID  int64 `json:"product_id"`
	Stars      int64 `json:"stars"`
}

// InsertReview stores a review.
func InsertReview(ctx context.Context, db DB, r *Review) error {
	return db.QueryRow(ctx, `INSERT INTO reviews (product_id, customer_id, stars) VALUES ($1, $2, $3) RETURNING id`,
		r.ProductID, r.CustomerID, r.Stars).Scan(&r.ID)
}

// CountReview adds a review to its product's rating. The caller must ensure that it commits once for each review.
func CountReview(ctx context.Context, db DB, r Review) error {
	return db.Exec(ctx, `UPDATE ratings SET review_count = review_count + 1, star_total = star_total + $2, reviewed_at = now()
		WHERE product_id = $1`, r.ProductID, r.Stars)
}

func countVisit(ctx context.Context, db DB) error {
	return db.Exec(ctx, `UPDATE counters SET value = value + 1 WHERE name = $1`, "visits")
}
