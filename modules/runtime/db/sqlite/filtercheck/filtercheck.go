// Package filtercheck stands in for row-level security on SQLite, as far as that is possible.
//
// SQLite cannot add a tenant's filter to a statement. But a [Checker] refuses a statement that touches a protected table without a tenant, as
// PostgreSQL does. Under --strict and in tests, it also reports each statement that scans such a table without comparing the tenant's column.
//
// The package reads no SQL. It asks SQLite for the statement's program (program.go), so it covers views, subqueries and generated SQL, and
// needs no data of a second tenant. It cannot tell with what the column is compared, and it does not look into triggers.
package filtercheck

import (
	"context"
	"database/sql/driver"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/sqltrace"
	"holon/transport/runtime/tenancy"
)

// maxKnownStatements limits the memory for a program that writes values into its SQL.
const maxKnownStatements = 2048

// Checker watches the connections of one database. It is safe for concurrent use.
type Checker struct {
	name          tenancy.Name
	checksFilters bool
	log           *slog.Logger
	// rule is nil until the checks are on.
	rule atomic.Pointer[protectionRule]

	mu       sync.Mutex
	known    map[string]tableUse
	warnings []string
}

// New returns a Checker. With checksFilters, it logs each statement that lacks a filter once.
func New(name tenancy.Name, checksFilters bool, log *slog.Logger) *Checker {
	return &Checker{name: name, checksFilters: checksFilters, log: log}
}

// Activate turns the checks on. They are off at first, because migrations work on all rows. ownTables are holon's.
func (c *Checker) Activate(ownTables []string) { c.rule.Store(&protectionRule{c.name, ownTables}) }

// Warnings returns what c has logged, in order.
func (c *Checker) Warnings() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.warnings)
}

// check runs before each statement.
func (c *Checker) check(ctx context.Context, conn driver.QueryerContext, text string, args []driver.NamedValue) error {
	if c.rule.Load() == nil || strings.HasSuffix(text, sqltrace.OwnStatementSuffix) {
		return nil
	}
	tenant := c.name.Of(ctx)
	if tenant.IsAll || !tenant.IsMissing() && !c.checksFilters {
		return nil
	}
	use, err := c.useOf(ctx, conn, text, args)
	switch {
	case err != nil:
		return err
	case tenant.IsMissing() && len(use.touched) > 0:
		return c.name.MissingError("a statement on the protected table " + use.touched[0])
	case len(use.unfiltered) > 0:
		c.report(text, use.unfiltered)
	}
	return nil
}

func (c *Checker) useOf(ctx context.Context, conn driver.QueryerContext, text string, args []driver.NamedValue) (tableUse, error) {
	c.mu.Lock()
	use, isKnown := c.known[text]
	c.mu.Unlock()
	if isKnown {
		return use, nil
	}
	statements := sqlscan.Statements(text)
	for i, statement := range statements {
		if !sqlscan.IsOneOf(sqlscan.FirstToken(statement), "SELECT", "WITH", "VALUES", "INSERT", "REPLACE", "UPDATE", "DELETE") {
			continue
		}
		err := use.add(ctx, conn, *c.rule.Load(), statement, args)
		if err != nil && i == 0 { // a later statement of a script may name a table that an earlier one creates
			return use, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil || len(c.known) >= maxKnownStatements {
		c.known = make(map[string]tableUse)
	}
	c.known[text] = use
	return use, nil
}

// report logs no literals of the statement, because they may be users' data.
func (c *Checker) report(statement string, tables []string) {
	statement = sqltrace.WithoutLiterals(statement)
	hint := fmt.Sprintf("compare the tenant's column of %s, here or in the view that reads it, or use ContextValue.All", strings.Join(tables, " and "))
	warning := statement + ": " + hint
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.warnings, warning) {
		c.warnings = append(c.warnings, warning)
		c.log.Warn("a statement reaches the rows of other tenants, because SQLite has no row-level security", "statement", statement, "hint", hint)
	}
}

// WrapConnector wraps a connector of SQLite, so that c checks the statements of its connections.
func (c *Checker) WrapConnector(inner driver.Connector) driver.Connector { return connector{inner, c} }

type connector struct {
	driver.Connector
	checker *Checker
}

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return conn{inner.(portable.SQLiteConn), c.checker}, nil
}

type conn struct {
	portable.SQLiteConn
	checker *Checker
}

func (c conn) PrepareContext(ctx context.Context, text string) (driver.Stmt, error) {
	inner, err := c.SQLiteConn.PrepareContext(ctx, text)
	if err != nil {
		return nil, err
	}
	return stmt{inner.(portable.SQLiteStmt), c, text}, nil
}

func (c conn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	if err := c.checker.check(ctx, c.SQLiteConn, text, args); err != nil {
		return nil, err
	}
	return c.SQLiteConn.ExecContext(ctx, text, args)
}

func (c conn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	if err := c.checker.check(ctx, c.SQLiteConn, text, args); err != nil {
		return nil, err
	}
	return c.SQLiteConn.QueryContext(ctx, text, args)
}

type stmt struct {
	portable.SQLiteStmt
	conn conn
	text string
}

func (s stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	if err := s.conn.checker.check(ctx, s.conn.SQLiteConn, s.text, args); err != nil {
		return nil, err
	}
	return s.SQLiteStmt.ExecContext(ctx, args)
}

func (s stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	if err := s.conn.checker.check(ctx, s.conn.SQLiteConn, s.text, args); err != nil {
		return nil, err
	}
	return s.SQLiteStmt.QueryContext(ctx, args)
}
