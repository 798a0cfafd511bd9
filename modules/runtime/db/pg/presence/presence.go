// Package presence finds the nodes that have a module's PostgreSQL schema open. It reads their leases and sessions, and can keep further
// nodes out. Package moduledb writes the leases. It is machinery of storage and of db copy.
package presence

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"holon/modules/runtime/db/sqlrows"
)

// Table is the name of the table in which nodes register that they use a module's PostgreSQL schema. Each row is a lease that its node
// keeps renewing.
const Table = "holon_nodes"

// LeaseDuration is how long a node counts as using a PostgreSQL schema after it has last renewed its lease.
const LeaseDuration = 12 * time.Second

// A node renews its leases at each tick of RenewInterval, in one statement. RenewalKind is the periodic.Query.Kind of that statement.
const (
	RenewInterval = LeaseDuration / 3
	RenewalKind   = "schema lease"
)

// LeasedPrefix precedes a node's name in the application_name of its PostgreSQL sessions. It shows that the node also registers itself
// in the table of leases, which older releases do not. No node name begins with this prefix.
const LeasedPrefix = "@"

// ApplicationName returns the application_name for a PostgreSQL session that uses a schema. owner is [LeasedPrefix] followed by the
// name of the node. For a session that maintains the schema or copies its data, owner is "schema" or "copy".
func ApplicationName(schema, owner string) string { return "holon " + schema + " " + owner }

// Node is a cluster node that is using a PostgreSQL schema, or that has crashed recently while using it.
type Node struct {
	Name string
	// Until is when the node's lease on the schema expires, by the database server's clock. It is zero if the node was found through
	// pg_stat_activity instead of through a lease.
	Until time.Time
}

// nodesBySessionQuery finds the nodes that use a schema by their sessions in pg_stat_activity. It is needed because older releases
// write no leases.
//
// For a node that does write leases, idle sessions are ignored, because a connection pooler keeps them after the node has gone. Its
// other sessions for the schema still count, because the node may have been frozen just before a commit.
const nodesBySessionQuery = `SELECT DISTINCT ltrim(who, '` + LeasedPrefix + `'), NULL::timestamptz
	FROM pg_stat_activity, substr(application_name, length($1) + 1) AS who
	WHERE datname = current_database() AND starts_with(application_name, $1)
		AND application_name NOT IN (left($1 || 'schema', 63), left($1 || 'copy', 63))
		AND (NOT starts_with(who, '` + LeasedPrefix + `') OR state <> 'idle')`

// IsLive is the SQL condition for a lease that has not expired. It ignores a lease that ends more than a minute from now. No renewal sets
// such a time, so the row was restored from a dump of a server whose clock is ahead.
const IsLive = `until BETWEEN clock_timestamp() AND clock_timestamp() + interval '1 minute'`

// NodesUsingSchema returns the nodes that are using a PostgreSQL schema, sorted by name. Nodes are found by their leases and by their database
// sessions, so a node may appear twice.
func NodesUsingSchema(ctx context.Context, db sqlrows.Querier, schema string) (nodes []Node, err error) {
	table, query := pgx.Identifier{schema, Table}.Sanitize(), nodesBySessionQuery
	var hasLeaseTable bool
	if err := db.QueryRowContext(ctx, `SELECT to_regclass($1) IS NOT NULL`, table).Scan(&hasLeaseTable); err != nil {
		return nil, fmt.Errorf("list the running nodes: %w", err)
	}
	if hasLeaseTable {
		query += ` UNION ALL SELECT node, until FROM ` + table + ` WHERE ` + IsLive
	}
	var name string
	var until sql.NullTime
	add := func() { nodes = append(nodes, Node{name, until.Time}) }
	if err := sqlrows.ForEach(ctx, db, query+` ORDER BY 1`, []any{ApplicationName(schema, "")}, []any{&name, &until}, add); err != nil {
		return nil, fmt.Errorf("list the running nodes: %w", err)
	}
	return nodes, nil
}

// NodesOfOtherReleases returns the names of the nodes that hold a lease whose ID does not end with a release's digest, in order. table is
// [Table] with its schema.
func NodesOfOtherReleases(ctx context.Context, db sqlrows.Querier, table, digest string) (names []string, err error) {
	query := `SELECT node FROM ` + table + ` WHERE id NOT LIKE '%' || $1 AND ` + IsLive + ` ORDER BY node`
	var name string
	err = sqlrows.ForEach(ctx, db, query, []any{digest}, []any{&name}, func() { names = append(names, name) })
	return names, err
}

// Lease is one run of a module on the named node.
type Lease struct{ ID, Node string }

// LiveLeases returns the leases that have not expired, in the order of their nodes. qualify is a result of ownschema.Qualifier.
func LiveLeases(ctx context.Context, db sqlrows.Querier, qualify func(statement string) string) (leases []Lease, err error) {
	query := qualify(`SELECT id, node FROM {` + Table + `} WHERE ` + IsLive + ` ORDER BY node`)
	var l Lease
	err = sqlrows.ForEach(ctx, db, query, nil, []any{&l.ID, &l.Node}, func() { leases = append(leases, l) })
	return leases, err
}

// Transaction is a transaction whose search path begins with a module's schema.
type Transaction interface {
	ExecContext(ctx context.Context, statement string, args ...any) (sql.Result, error)
}

// BlockLeases keeps nodes from taking or renewing a lease until tx ends.
func BlockLeases(ctx context.Context, tx Transaction) error {
	if _, err := tx.ExecContext(ctx, "LOCK TABLE "+Table+" IN EXCLUSIVE MODE"); err != nil {
		return fmt.Errorf("lock the table of leases: %w", err)
	}
	return nil
}

// DistinctNodeNames returns the distinct names in a result of [NodesUsingSchema].
func DistinctNodeNames(nodes []Node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return slices.Compact(names)
}
