package pgcopy

import (
	"context"
	"database/sql"
)

// Request says what to copy.
type Request struct {
	// Schemas are copied whole. The copy of one that does not exist is empty.
	Schemas []string
	// Statements will run on the copy.
	Statements []string
	// MaxBytes limits the size of the tables. Beyond it, the copy has no rows.
	MaxBytes int64
	// StaysEmpty reports whether a table's rows do not matter.
	StaysEmpty func(schema, table string) bool
	// Enums may come from an earlier copy.
	Enums Enums
}

// Copy is a copy of some schemas. It ends with its transaction.
type Copy struct {
	// Shortfall says why the copy lacks live rows or rights that matter, or is empty.
	Shortfall string
	Session   *Session

	request Request
	tx      *sql.Tx
	names   *names
	fence   *fence
}

// Make builds a copy in tx, which cannot commit afterwards. The search path of tx must be the server's default. Make only reads the live
// tables. It waits for a transaction that has another copy of one of the schemas.
func Make(ctx context.Context, tx *sql.Tx, r Request) (_ *Copy, err error) {
	c := &Copy{tx: tx, request: r}
	if c.fence, err = newFence(ctx, tx); err != nil {
		return nil, err
	}
	if c.names, err = newNames(ctx, tx); err != nil {
		return nil, err
	}
	if c.Session, err = newSession(ctx, tx, c.names); err != nil {
		return nil, err
	}
	b := builder{Copy: c}
	if err := b.build(ctx); err != nil {
		return nil, err
	}
	return c, c.Session.Reset(ctx)
}

// Schema returns the name under which a schema's copy is found in the catalog. A schema without a copy keeps its name.
func (c *Copy) Schema(name string) string { return c.names.copyOf(name) }

// OtherSchemas returns the schemas of which only some objects were copied.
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
	if err := checkInAdvance(statement, c.request.Schemas); err != nil {
		return err
	}
	if c.request.Enums != "" {
		statement = toleratingEnums(statement)
	}
	if err := c.Session.limitWaits(ctx); err != nil {
		return err
	}
	if err := c.names.preparePath(ctx, statement); err != nil {
		return err
	}
	redirected, err := c.names.redirect(ctx, statement)
	if err != nil {
		return err
	}
	if err := exec(ctx, c.tx, c.fence.guardSequences(redirected)); err != nil {
		return explain(err, statement)
	}
	return c.fence.check(ctx)
}

func exec(ctx context.Context, tx *sql.Tx, statement string) error {
	_, err := tx.ExecContext(ctx, statement)
	return err
}
