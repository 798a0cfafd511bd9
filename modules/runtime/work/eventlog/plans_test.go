package eventlog_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/eventlog"
)

// TestPlans checks that the tables which grow to millions of rows are read only in ranges of their keys. Deliveries have no index but
// their id, so some statements scan them all. The statements that run for every event or outcome must not.
func TestPlans(t *testing.T) {
	t.Parallel()
	m := openModule(t, t.TempDir())
	readDeliveries := []string{"backlog", "entries", "page", "of page", "old events", "events ahead"}
	for name, statement := range eventlog.Statements {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			plan := m.plan(t, statement.SQLite())
			t.Log(strings.Join(plan, "\n"))
			for _, step := range plan {
				require.NotEqual(t, "SCAN inbox", step)
				require.NotEqual(t, "SCAN dropped", step)
				require.NotContains(t, step, "AUTOMATIC")
				if name != "newest" { // which ends at the first row
					require.NotEqual(t, "SCAN events", step)
				}
				if !slices.Contains(readDeliveries, name) {
					require.NotEqual(t, "SCAN deliveries", step)
					require.NotEqual(t, "SCAN d", step)
				}
			}
		})
	}
}

// TestPlansBesideALongBacklog checks that PostgreSQL does not scan all deliveries again for each event once they exceed work_mem.
func TestPlansBesideALongBacklog(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		if !m.db.Shared() {
			t.Skip("a file has no such plan")
		}
		require.NoError(t, m.sql.Write(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
			for _, text := range []string{
				`INSERT INTO events SELECT i, 'order.created', i, 0, 1, 0, '', '', 'outlet.far', '' FROM generate_series(1, 10000) AS i`,
				`INSERT INTO deliveries SELECT i, i, 'outlet.far', i, 0, '', 0, 0, 0, '' FROM generate_series(1, 10000) AS i`,
				`ANALYZE events, deliveries`, `SET LOCAL work_mem = '64kB'`,
			} {
				_, err := db.ExecContext(ctx, text)
				require.NoError(t, err)
			}
			for name, args := range map[string][]any{"old events": {"~", 500}, "page": {"", "~", nil, nil, "", "", "outlet.far", "delivered", 128}} {
				var plan string
				require.NoError(t, db.QueryRowContext(ctx, "EXPLAIN (FORMAT JSON) "+eventlog.Statements[name].Postgres(), args...).Scan(&plan))
				require.NotContains(t, plan, `"Materialize"`, name)
				require.NotContains(t, plan, `"Nested Loop"`, name)
			}
			return nil
		}))
	})
}

// plan returns the steps of SQLite's query plan for a statement.
func (m module) plan(t *testing.T, text string) (plan []string) {
	require.NoError(t, m.sql.Read(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
		rows, err := db.QueryContext(ctx, "EXPLAIN QUERY PLAN "+text, make([]any, 16)...)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var id, parent, unused int
			var step string
			if err := rows.Scan(&id, &parent, &unused, &step); err != nil {
				return err
			}
			plan = append(plan, step)
		}
		return rows.Err()
	}))
	return plan
}
