package shop

import (
	"context"
	"time"
)

// Reads has the query of each route GET /NAME/{id}, by name. Every query returns the columns of an entry.
var Reads = map[string]string{
	"customers": `SELECT id, name, order_total, updated_at FROM customers WHERE id = $1`,
	"products":  `SELECT id, name, price, updated_at FROM products WHERE id = $1`,
	"orders":    `SELECT id, status, total, created_at FROM orders WHERE id = $1`,
	"ratings": `SELECT p.id, p.name, r.star_total / r.review_count, r.reviewed_at
		FROM products p JOIN ratings r ON r.product_id = p.id WHERE p.id = $1`,
	"invoices": `SELECT o.id, c.email, o.total, o.created_at
		FROM orders o JOIN customers c ON c.id = o.customer_id WHERE o.id = $1`,
	"order-lines": `SELECT l.order_id, p.name, l.quantity * l.price, p.updated_at
		FROM order_lines l JOIN products p ON p.id = l.product_id WHERE l.order_id = $1`,
	"customer-orders": `SELECT customer_id, status, total, created_at
		FROM orders WHERE customer_id = $1 ORDER BY id DESC LIMIT 10`,
	"product-reviews": `SELECT r.product_id, c.name, r.stars, r.created_at
		FROM reviews r JOIN customers c ON c.id = r.customer_id WHERE r.product_id = $1 ORDER BY r.id DESC LIMIT 10`,
	"customer-spending": `SELECT customer_id, status, sum(total)::bigint, max(created_at)
		FROM orders WHERE customer_id = $1 GROUP BY customer_id, status`,
	"product-sales": `SELECT l.product_id, o.status, count(*), max(o.created_at)
		FROM order_lines l JOIN orders o ON o.id = l.order_id
		WHERE l.product_id = $1 AND o.created_at > now() - interval '30 days' GROUP BY l.product_id, o.status`,
}

// entry is a row of a read's response. Its ID is the one in the request's path.
type entry struct {
	ID     int64     `json:"id"`
	Label  string    `json:"label"`
	Amount int64     `json:"amount"`
	Time   time.Time `json:"time"`
}

func readEntries(ctx context.Context, db DB, query string, id int64) ([]entry, error) {
	var entries []entry
	scan := func(row Row) error {
		var e entry
		if err := row.Scan(&e.ID, &e.Label, &e.Amount, &e.Time); err != nil {
			return err
		}
		entries = append(entries, e)
		return nil
	}
	err := db.ForEachRow(ctx, scan, query, id)
	return entries, err
}
