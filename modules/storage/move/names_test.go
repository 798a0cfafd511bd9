package move_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
	"holon/modules/storage/move"
)

// TestNamesThatDifferInADash are two modules at each step.
func TestNamesThatDifferInADash(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	dir, server := t.TempDir(), database(t)
	mover, err := move.Begin(move.Params{DataDir: dir, Server: server.Database, Store: func(name, dir string, server *storage.Server) (*storage.DB, error) {
		m, err := newModule(name, dir, server, schema)
		return m.db, err
	}})
	require.NoError(t, err)
	defer func() { require.NoError(t, mover.Close()) }()
	for _, name := range []string{"gift-card", "gift_card"} {
		m, err := newModule(name, dir, server, schema)
		require.NoError(t, err)
		require.NoError(t, m.db.Open(t.Context()), "the other module's replaced schema is not this one's")
		m.write(t, func(ctx context.Context, db storage.DBTX) error {
			_, err := db.ExecContext(ctx, `INSERT INTO currencies VALUES ('USD')`)
			return err
		})
		m.close(t)

		r, err := mover.ToFiles(t.Context(), name)
		require.NoError(t, err)
		require.Equal(t, m.db.StoreID(), r.StoreID)
		require.Contains(t, r.Replaced, name+"_replaced_")
	}
	r, err := mover.ToServer(t.Context(), "gift-card")
	require.NoError(t, err)
	require.NotEmpty(t, r.Tables)
}
