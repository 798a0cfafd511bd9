// Package presence finds the nodes that have a module's schema on a PostgreSQL server open. It only reads: package storage keeps the leases.
package presence

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
)

// Table has a lease for each node that has the schema open.
const Table = "holon_nodes"

// Lease is how long a row of Table counts after it was renewed.
const Lease = 12 * time.Second

// Leased stands before the name of a node with a lease in the names of its sessions. No node's name begins with it.
const Leased = "@"

// SessionName is how the server lists the sessions of a node, or those for a job: "schema" or "copy".
func SessionName(schema, owner string) string { return "holon " + schema + " " + owner }

// Node has a schema open, or had it open when it vanished.
type Node struct {
	Name string
	// Until is when its lease ends, by the server's clock. It is zero for a node that is known by its sessions.
	Until time.Time
}

// Querier is a connection, a pool or a transaction.
type Querier interface {
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

// nodesBySessionQuery finds the nodes of releases without leases. An idle session of a node with a lease says nothing, as a pooler keeps it after
// the node has gone. One in a transaction counts: the node may have been frozen just before its commit.
const nodesBySessionQuery = `SELECT DISTINCT ltrim(who, '` + Leased + `'), NULL::timestamptz
	FROM pg_stat_activity, substr(application_name, length($1) + 1) AS who
	WHERE datname = current_database() AND starts_with(application_name, $1)
		AND application_name NOT IN (left($1 || 'schema', 63), left($1 || 'copy', 63))
		AND (NOT starts_with(who, '` + Leased + `') OR state <> 'idle')`

// nodesByLeaseQuery passes over rows that end later than any renewal has them end: they came with a dump from a server whose clock is ahead.
const nodesByLeaseQuery = ` UNION ALL SELECT node, until FROM %s WHERE until BETWEEN clock_timestamp() AND clock_timestamp() + interval '1 minute'`

// Nodes returns those that have the schema open, by name. A node may be there twice, with its lease and with a session.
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
	defer func() { _ = rows.Close() }() // rows.Err has told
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

// Names returns each name among the result of Nodes once.
func Names(nodes []Node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return slices.Compact(names)
}
