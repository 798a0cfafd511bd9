// Package presence finds the nodes that have a module's PostgreSQL schema open. It only reads their leases and sessions: package
// storage writes the leases. It is machinery of storage and of db copy.
package presence

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
)

// Table is the table that holds a lease for each node that has the schema open.
const Table = "holon_nodes"

// LeaseDuration is how long a row of [Table] stays valid after it was renewed.
const LeaseDuration = 12 * time.Second

// LeasedPrefix marks the PostgreSQL sessions of a node that holds a lease: it precedes the node's name in their application_name. No
// node name begins with it.
const LeasedPrefix = "@"

// SessionName returns the application name under which PostgreSQL lists a session. owner is a node's name, or one of the tasks
// "schema" and "copy".
func SessionName(schema, owner string) string { return "holon " + schema + " " + owner }

// Node is a node that has the schema open, or had it open when it vanished.
type Node struct {
	Name string
	// Until is the end of the node's lease, by the server's clock. It is zero for a node that was found by its sessions.
	Until time.Time
}

// Querier is a connection, a pool or a transaction.
type Querier interface {
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

// nodesBySessionQuery finds nodes by their sessions in pg_stat_activity, because older releases write no leases. For a node that does
// use leases, only a session that is not idle counts. A pooler keeps idle sessions after the node has gone, whereas a session in a
// transaction may belong to a node that was frozen just before its commit.
const nodesBySessionQuery = `SELECT DISTINCT ltrim(who, '` + LeasedPrefix + `'), NULL::timestamptz
	FROM pg_stat_activity, substr(application_name, length($1) + 1) AS who
	WHERE datname = current_database() AND starts_with(application_name, $1)
		AND application_name NOT IN (left($1 || 'schema', 63), left($1 || 'copy', 63))
		AND (NOT starts_with(who, '` + LeasedPrefix + `') OR state <> 'idle')`

// nodesByLeaseQuery finds nodes by their leases. It ignores a lease that ends more than a minute from now. No renewal sets such a
// time, so the row was restored from a dump of a server whose clock is ahead.
const nodesByLeaseQuery = ` UNION ALL SELECT node, until FROM %s WHERE until BETWEEN clock_timestamp() AND clock_timestamp() + interval '1 minute'`

// Nodes returns the nodes that have the schema open, sorted by name. A node may appear twice, for its lease and for a session.
func Nodes(ctx context.Context, db Querier, schema string) (nodes []Node, err error) {
	table, query := pgx.Identifier{schema, Table}.Sanitize(), nodesBySessionQuery
	var hasLeaseTable bool
	if err := db.QueryRowContext(ctx, `SELECT to_regclass($1) IS NOT NULL`, table).Scan(&hasLeaseTable); err != nil {
		return nil, fmt.Errorf("list the running nodes: %w", err)
	}
	if hasLeaseTable {
		query += fmt.Sprintf(nodesByLeaseQuery, table)
	}
	rows, err := db.QueryContext(ctx, query+` ORDER BY 1`, SessionName(schema, ""))
	if err != nil {
		return nil, fmt.Errorf("list the running nodes: %w", err)
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	for rows.Next() {
		var name string
		var until sql.NullTime
		if err := rows.Scan(&name, &until); err != nil {
			return nil, err
		}
		nodes = append(nodes, Node{name, until.Time})
	}
	return nodes, rows.Err()
}

// Names returns the distinct names in a result of [Nodes].
func Names(nodes []Node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return slices.Compact(names)
}
