package pgcopy

import (
	"context"
	"database/sql"
	"fmt"

	"holon/modules/storage/internal/sqlscan"
)

// Request says what to copy.
type Request struct {
	// Schemas are copied whole. The copy of one that does not exist is empty.
	Schemas []string
	// Statements will run on the copy.
	Statements []string
	// MaxBytes limits the size of the tables. Beyond it, and if it is 0, the copy has no rows.
	MaxBytes int64
	// NeedsRows reports whether a table's rows matter.
	NeedsRows func(schema, table string) bool
}

// Copy is a copy of some schemas. It ends with its transaction.
type Copy struct {
	// LacksRows says why the copy does not have the live rows. It is empty if it has them.
	LacksRows string

	tx    *sql.Tx
	names *names
	fence *fence
}

// Make builds a copy in tx, which cannot commit afterwards. The search path of tx must be the server's default. Make only reads the live
// tables. It waits for a transaction that has another copy of one of the schemas.
func Make(ctx context.Context, tx *sql.Tx, r Request) (*Copy, error) {
	b := builder{tx: tx, request: r}
	return b.build(ctx)
}

// Schema returns the name under which a schema's copy is found in the catalog. A schema without a copy keeps its name.
func (c *Copy) Schema(name string) string { return c.names.copyOf(name) }

// OtherSchemas returns the schemas of which only some relations were copied.
func (c *Copy) OtherSchemas() []string { return c.names.partlyCopied() }

// Rename gives a copied schema another name.
func (c *Copy) Rename(ctx context.Context, from, to string) error {
	return c.names.rename(ctx, from, to)
}

// Use puts a schema first in the search path. Unless it is to be the only one, the server's default schemas follow.
func (c *Copy) Use(ctx context.Context, schema string, isOnly bool) error {
	path := []string{schema}
	if !isOnly {
		path = append(path, c.names.defaultPath...)
	}
	var hidden []string // Exec adds them when it needs them
	for _, s := range c.names.schemas {
		if s.isWhole {
			hidden = append(hidden, s.live)
		}
	}
	return c.names.setPath(ctx, path, hidden)
}

// Exec runs one statement on the copy. It returns [ErrLeavesCopy] if the statement cannot be tried there, and the caller must then roll
// back at once.
func (c *Copy) Exec(ctx context.Context, statement string) error {
	if endsTransaction(sqlscan.WordsOf(statement)) {
		return fmt.Errorf("%w: it ends the transaction", ErrLeavesCopy)
	}
	if err := c.names.preparePath(ctx, statement); err != nil {
		return err
	}
	redirected, err := c.names.redirect(ctx, statement)
	if err != nil {
		return err
	}
	if err := exec(ctx, c.tx, c.fence.guardSequences(redirected)); err != nil {
		return c.fence.explain(err)
	}
	return c.fence.check(ctx)
}

func exec(ctx context.Context, tx *sql.Tx, statement string) error {
	_, err := tx.ExecContext(ctx, statement)
	return err
}
