// Package likecheck warns when a LIKE on SQLite has another result than it would have on PostgreSQL. It is machinery of package moduledb,
// which uses it only under --strict and in tests.
//
// The package reads no SQL. SQLite runs each LIKE through its function like(), so a [Checker] replaces that function on a module's
// connections (function.go). The replacement returns SQLite's result, and also computes that of PostgreSQL (compare.go). So it covers
// views, triggers and generated SQL, and is silent about every LIKE that works on both engines.
//
// The costs are that it notices only the differences that the data shows, and that SQLite can use no index for a LIKE with a prefix.
package likecheck

import (
	"context"
	"database/sql/driver"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"sync"

	"holon/modules/runtime/db/sqltrace"
)

// Checker watches the connections of one database. It is safe for concurrent use.
type Checker struct {
	log *slog.Logger

	mu       sync.Mutex
	warnings []string
}

// New returns a Checker that logs each difference once for each statement.
func New(log *slog.Logger) *Checker { return &Checker{log: log} }

// WrapConnector wraps the connector of SQLite's own driver, so that its connections report to c.
func (c *Checker) WrapConnector(inner driver.Connector) driver.Connector { return connector{inner, c} }

// Warnings returns what c has logged, in order.
func (c *Checker) Warnings() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.warnings)
}

// sqliteCatalogPattern matches a statement that reads SQLite's own tables, as mappers such as GORM do. It never runs on PostgreSQL.
var sqliteCatalogPattern = regexp.MustCompile(`(?i)\b(sqlite_(master|schema)|pragma_table_)`)

// report logs neither the compared values nor the statement's literals, because both may be users' data.
func (c *Checker) report(statement string, d difference) {
	statement = sqltrace.WithoutLiterals(statement)
	if sqliteCatalogPattern.MatchString(statement) {
		return
	}
	warning := fmt.Sprintf("%s: %s; %s", statement, d.effect, d.remedy)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.warnings, warning) {
		c.warnings = append(c.warnings, warning)
		c.log.Warn("a LIKE would have another result on PostgreSQL", "statement", statement, "effect", d.effect, "hint", d.remedy)
	}
}

type connector struct {
	driver.Connector
	checker *Checker
}

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	if err := replaceLike(ctx, conn, c.checker); err != nil {
		_ = conn.Close() // err is more useful
		return nil, fmt.Errorf("set up the check of LIKE: %w", err)
	}
	return conn, nil
}
