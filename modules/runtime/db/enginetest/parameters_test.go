package enginetest_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

// TestBindAndSQLReadQuestionMarksAlike runs on PostgreSQL, where both must distinguish parameters from question marks in texts and
// operators.
func TestBindAndSQLReadQuestionMarksAlike(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.PostgresParams(t, postgrestest.Database(t)))
	for _, c := range []struct {
		query, want string
		args        []any
	}{
		{`SELECT $$why?$$`, "why?", nil},
		{`SELECT $a$why?$a$ || E'\'?' || ?`, "why?'?x", []any{"x"}},
		{`SELECT CAST('{"a":1}'::jsonb ? $1 AS text)`, "true", []any{"a"}},
		{`SELECT CAST('{"a":1}'::jsonb ? 'a' AS text)`, "true", nil},
		{`SELECT 'x' LIMIT?`, "x", []any{1}},
		{`SELECT ?2 || ?1 || ?`, "bac", []any{"a", "b", "c"}},
	} {
		var got string
		require.NoError(t, s.Read(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
			return q.DB.QueryRowContext(ctx, c.query, c.args...).Scan(&got)
		}), c.query)
		require.Equal(t, c.want, got, c.query)
		require.NoError(t, moduledb.SQL(s.DB).QueryRowContext(t.Context(), c.query, c.args...).Scan(&got), c.query)
		require.Equal(t, c.want, got, c.query)
	}
}
