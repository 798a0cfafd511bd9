// Package catalog is a module that keeps a copy of two tables of another application, which Debezium sends. docs/debezium.md quotes its
// code.
package catalog

import (
	"context"
	"database/sql"
	"embed"
	"encoding/json"
	"time"

	"holon/modules"
	"holon/transport/contract"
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
	if err := clearIfReplaced(ctx, c, db, "products"); err != nil {
		return err
	}
	var err error
	if p := c.After; p != nil {
		_, err = db.ExecContext(ctx, `INSERT INTO products VALUES ($1, $2, $3, $4, $5, $6, $7, $8) ON CONFLICT (id) DO UPDATE
			SET (sku, price, colour, description, details, sold_from, changed_at) = ($2, $3, $4, $5, $6, $7, $8)`,
			p.ID, p.SKU, p.Price, p.Colour, p.Description, p.Details, p.SoldFrom, p.ChangedAt)
	} else if p := c.Before; p != nil {
		_, err = db.ExecContext(ctx, `DELETE FROM products WHERE id = $1`, p.ID)
	}
	return err
}

func copyTag(ctx context.Context, c Change[Tag], db *sql.DB) error {
	err := clearIfReplaced(ctx, c, db, "tags")
	if t := c.Before; t != nil && err == nil {
		_, err = db.ExecContext(ctx, `DELETE FROM tags WHERE id = (SELECT min(id) FROM tags WHERE product = $1 AND tag = $2)`,
			t.Product, t.Tag)
	}
	if t := c.After; t != nil && err == nil {
		_, err = db.ExecContext(ctx, `INSERT INTO tags (product, tag) VALUES ($1, $2)`, t.Product, t.Tag)
	}
	return err
}

// clearIfReplaced empties the copy of a table at a truncate, and before the first row of each snapshot. All rows of one snapshot have the
// same LSN.
func clearIfReplaced[Row any](ctx context.Context, c Change[Row], db *sql.DB, table string) error {
	if c.Op == "r" {
		result, err := db.ExecContext(ctx, `INSERT INTO snapshots VALUES ($1, $2) ON CONFLICT DO NOTHING`, table, c.Source.LSN)
		if err != nil {
			return err
		}
		if added, err := result.RowsAffected(); added == 0 {
			return err
		}
	} else if c.Op != "t" {
		return nil
	}
	_, err := db.ExecContext(ctx, `DELETE FROM `+table) //nolint:gosec // the table's name is a constant
	return err
}
