package rowsecurity

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync/atomic"

	"holon/modules/runtime/db/portable"
	"holon/transport/runtime/tenancy"
)

// Enforcer makes the statements on the connections of one file run as the tenant of their contexts. It is safe for concurrent use.
type Enforcer struct {
	name tenancy.Name
	// schema is nil while the migrations run, which work on all rows.
	schema atomic.Pointer[Schema]
	// opened is the connection that was opened last.
	opened atomic.Pointer[conn]
}

// NewEnforcer returns an Enforcer that changes no statement yet.
func NewEnforcer(name tenancy.Name) *Enforcer { return &Enforcer{name: name} }

// Activate begins to enforce the policies. writer must be the only connection so far, and stay the only one that writes. It must keep its
// temporary triggers, whose names have holon's prefix.
func (e *Enforcer) Activate(ctx context.Context, s *Schema, writer *sql.Conn) error {
	if err := s.save(ctx, writer); err != nil {
		return err
	}
	if _, err := writer.ExecContext(ctx, s.temporaryTriggers()); err != nil {
		return fmt.Errorf("create the triggers that enforce the policies: %w", err)
	}
	if err := writer.Raw(func(any) error { return e.opened.Load().handle.keepOnlyTemporaryTriggers() }); err != nil {
		return err
	}
	e.schema.Store(s)
	return nil
}

// Schema returns the argument of Activate.
func (e *Enforcer) Schema() *Schema { return e.schema.Load() }

// WrapConnector wraps SQLite's own connector.
func (e *Enforcer) WrapConnector(inner driver.Connector) driver.Connector { return connector{inner, e} }

type connector struct {
	driver.Connector
	enforcer *Enforcer
}

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	h, err := handleOf(inner)
	if err != nil {
		return nil, errors.Join(err, inner.Close())
	}
	opened := &conn{SQLiteConn: inner.(portable.SQLiteConn), enforcer: c.enforcer, handle: h, caller: caller{name: c.enforcer.name}}
	callers.Store(h.thread, &opened.caller)
	c.enforcer.opened.Store(opened)
	return opened, nil
}

type conn struct {
	portable.SQLiteConn
	enforcer *Enforcer
	handle   handle
	caller   caller
}

func (c *conn) Close() error {
	callers.Delete(c.handle.thread)
	return c.SQLiteConn.Close()
}

func (c *conn) read(sql string) statement {
	if s := c.enforcer.schema.Load(); s != nil {
		return s.read(sql)
	}
	return statement{original: sql, filtered: sql}
}

// begin tells the functions about the next statement, and returns its SQL.
func (c *conn) begin(ctx context.Context, st *statement) (string, error) {
	c.caller.tenant = c.caller.name.Of(ctx)
	c.caller.failure = nil
	return st.sqlFor(c.caller.name, c.caller.tenant)
}

// explain returns the error of a function in place of SQLite's copy.
func (c *conn) explain(err error) error {
	if err == nil {
		return nil
	}
	return cmp.Or(c.caller.failure, err)
}

func (c *conn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	text, err := c.begin(ctx, new(c.read(text)))
	if err != nil {
		return nil, err
	}
	result, err := c.SQLiteConn.ExecContext(ctx, text, args)
	return result, c.explain(err)
}

func (c *conn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	text, err := c.begin(ctx, new(c.read(text)))
	if err != nil {
		return nil, err
	}
	return c.wrapRows(c.SQLiteConn.QueryContext(ctx, text, args))
}

// PrepareContext compiles the statement for a tenant, so that its errors show now.
func (c *conn) PrepareContext(ctx context.Context, text string) (driver.Stmt, error) {
	s := &stmt{conn: c, statement: c.read(text)}
	if s.statement.refusal != nil {
		s.statement.filtered = text // no tenant will run it
	}
	inner, err := c.SQLiteConn.PrepareContext(ctx, s.statement.filtered)
	if err != nil {
		return nil, err
	}
	s.SQLiteStmt = inner.(portable.SQLiteStmt)
	return s, nil
}

// stmt is a prepared statement. It embeds the one that a tenant runs.
type stmt struct {
	portable.SQLiteStmt
	conn      *conn
	statement statement
	// forAll is nil until work for all tenants needs other SQL.
	forAll portable.SQLiteStmt
}

func (s *stmt) begin(ctx context.Context) (portable.SQLiteStmt, error) {
	text, err := s.conn.begin(ctx, &s.statement)
	if err != nil || text == s.statement.filtered {
		return s.SQLiteStmt, err
	}
	if s.forAll == nil {
		inner, err := s.conn.SQLiteConn.PrepareContext(ctx, text)
		if err != nil {
			return nil, err
		}
		s.forAll = inner.(portable.SQLiteStmt)
	}
	return s.forAll, nil
}

func (s *stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	inner, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	result, err := inner.ExecContext(ctx, args)
	return result, s.conn.explain(err)
}

func (s *stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	inner, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	return s.conn.wrapRows(inner.QueryContext(ctx, args))
}

func (s *stmt) Close() error {
	if s.forAll == nil {
		return s.SQLiteStmt.Close()
	}
	return errors.Join(s.SQLiteStmt.Close(), s.forAll.Close())
}

// rows keep the tenant of their query, although a statement of another may run before they are read to the end.
type rows struct {
	portable.SQLiteRows
	caller *caller
	tenant tenancy.Tenant
}

func (c *conn) wrapRows(inner driver.Rows, err error) (driver.Rows, error) {
	if err != nil {
		return nil, c.explain(err)
	}
	return &rows{inner.(portable.SQLiteRows), &c.caller, c.caller.tenant}, nil
}

func (r *rows) Next(into []driver.Value) error {
	r.caller.tenant = r.tenant
	return r.SQLiteRows.Next(into)
}
