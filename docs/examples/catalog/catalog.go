// Package catalog is a module that keeps a copy of two tables of another application, which Debezium sends. docs/debezium.md quotes its
// code.
package catalog

import (
	"cmp"
	"context"
	"database/sql"
	"embed"
	"encoding/json"
	"errors"
	"time"

	"holon/modules"
	"holon/transport/contract"
	"holon/transport/events"
)

//go:embed migrations
var migrations embed.FS

// Change is a change event of Debezium.
type Change[Row any] struct {
	Op     string `json:"op"` // c, u or d for an insert, update or delete; r for a row of a snapshot; t for a truncate
	Before *Row   `json:"before"`
	After  *Row   `json:"after"`
	Source struct {
		LSN int64 `json:"lsn"`
	} `json:"source"`
	Position int64 `json:"position"` // in the Kafka topic
}

// Product is a row of the table products.
type Product struct {
	ID          int64           `json:"id"`
	SKU         string          `json:"sku"`
	Price       json.Number     `json:"price"`
	Colour      *string         `json:"colour"`
	Description string          `json:"description"`
	Details     json.RawMessage `json:"details,omitempty"`
	SoldFrom    *time.Time      `json:"sold_from"`
	ChangedAt   time.Time       `json:"changed_at"`
}

// Tag is a row of the table tags, which has no key.
type Tag struct {
	Product int64  `json:"product"`
	Tag     string `json:"tag"`
}

// The topics have no function Key, so all changes of a table are handled in order.
var (
	ProductChanged = contract.Topic[Change[Product]]{Name: "catalog.product_changed", Schema: 1}
	TagChanged     = contract.Topic[Change[Tag]]{Name: "catalog.tag_changed", Schema: 1}
)

// Module returns the catalog module, for a program's list of modules.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "catalog", Major: 1, Topics: []contract.AnyTopic{ProductChanged, TagChanged}},
		modules.Database(migrations), modules.SharedCommits(), modules.Inbound(ProductChanged, TagChanged),
		modules.On(ProductChanged, copyProduct), modules.On(TagChanged, copyTag))
}

func copyProduct(ctx context.Context, c Change[Product], db *sql.DB) error {
	err := advance(ctx, c, db, "products")
	if p := cmp.Or(c.Before, c.After); p != nil && c.Op != "c" && err == nil {
		_, err = db.ExecContext(ctx, `DELETE FROM products WHERE id = $1`, p.ID)
	}
	if p := c.After; p != nil && err == nil {
		_, err = db.ExecContext(ctx, `INSERT INTO products VALUES ($1, $2, $3, $4, $5, $6, $7, $8)`,
			p.ID, p.SKU, p.Price, p.Colour, p.Description, p.Details, p.SoldFrom, p.ChangedAt)
	}
	return err
}

func copyTag(ctx context.Context, c Change[Tag], db *sql.DB) error {
	err := advance(ctx, c, db, "tags")
	if t := c.Before; t != nil && err == nil {
		_, err = db.ExecContext(ctx, `DELETE FROM tags WHERE id = (SELECT min(id) FROM tags WHERE product = $1 AND tag = $2)`,
			t.Product, t.Tag)
	}
	if t := c.After; t != nil && err == nil {
		_, err = db.ExecContext(ctx, `INSERT INTO tags (product, tag) VALUES ($1, $2)`, t.Product, t.Tag)
	}
	return err
}

var errOutOfOrder = errors.New("the change is out of order: later changes are copied already, or the Kafka topic has several partitions")

// advance records that the copy of a table has reached a change. It refuses a change that others have overtaken, such as a parked one. It
// empties the copy at a truncate, and before the first row of each snapshot. All rows of one snapshot have the same LSN.
func advance[Row any](ctx context.Context, c Change[Row], db *sql.DB, table string) error {
	var emptiedAt int64
	err := db.QueryRowContext(ctx, `UPDATE progress SET position = $2 WHERE table_name = $1 AND position < $2 RETURNING emptied_at`,
		table, c.Position).Scan(&emptiedAt)
	if errors.Is(err, sql.ErrNoRows) {
		return events.Permanent(errOutOfOrder)
	}
	startsSnapshot := c.Op == "r" && c.Source.LSN != emptiedAt
	if err != nil || (!startsSnapshot && c.Op != "t") {
		return err
	}
	if _, err := db.ExecContext(ctx, `UPDATE progress SET emptied_at = $2 WHERE table_name = $1`, table, c.Source.LSN); err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, `DELETE FROM `+table) //nolint:gosec // the table's name is a constant
	return err
}
