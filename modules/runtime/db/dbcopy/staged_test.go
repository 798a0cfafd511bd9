package dbcopy_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/dbcopy"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/testkit/testenv"
)

func TestStagedEventsAreNotLeftBehind(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir, server := t.TempDir(), database(t)
	m := open(t, dir, server)
	m.write(t, func(ctx context.Context, db sqlconn.DBTX) error {
		_, err := db.ExecContext(ctx, `INSERT INTO holon_staged VALUES (1, 'id', 'order.created', 'a', 0, 1, 0, '', '', '{}')`)
		return err
	})
	m.close(t)
	_, err := copyFunc((*dbcopy.Copier).CopyToSQLite).run(t, dir, server, nil)
	require.ErrorContains(t, err, "has staged events (1)")
}
