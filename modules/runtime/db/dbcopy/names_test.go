package dbcopy_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/dbcopy"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/testkit/testenv"
)

// Two modules whose names differ only in a dash stay separate at each step.
func TestNamesThatDifferInADash(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir, server := t.TempDir(), database(t)
	mover, err := dbcopy.NewCopier(dbcopy.Params{DataDir: dir, Server: server.Database, Store: func(name, dir string, server *moduledb.Server) (*moduledb.DB, error) {
		m, err := newModule(name, dir, server, schema)
		return m.db, err
	}})
	require.NoError(t, err)
	defer func() { require.NoError(t, mover.Close()) }()
	for _, name := range []string{"gift-card", "gift_card"} {
		m, err := newModule(name, dir, server, schema)
		require.NoError(t, err)
		require.NoError(t, m.db.Open(t.Context()), "the other module's replaced schema is not this one's")
		m.write(t, func(ctx context.Context, db sqlconn.DBTX) error {
			_, err := db.ExecContext(ctx, `INSERT INTO currencies VALUES ('USD')`)
			return err
		})
		m.close(t)

		r, err := mover.CopyToSQLite(t.Context(), name)
		require.NoError(t, err)
		require.Equal(t, m.db.StoreID(), r.StoreID)
		require.Contains(t, r.Replaced, name+"_replaced_")
	}
	r, err := mover.CopyToPostgres(t.Context(), "gift-card")
	require.NoError(t, err)
	require.NotEmpty(t, r.Tables)
}

// The two names differ only after the part that fits before _replaced_ in a schema's name.
func TestLongNamesWithACommonPrefix(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir, server := t.TempDir(), database(t)
	mover, err := dbcopy.NewCopier(dbcopy.Params{DataDir: dir, Server: server.Database, Store: func(name, dir string, server *moduledb.Server) (*moduledb.DB, error) {
		m, err := newModule(name, dir, server, schema)
		return m.db, err
	}})
	require.NoError(t, err)
	defer func() { require.NoError(t, mover.Close()) }()
	open := func(name, dir string) error {
		m, err := newModule(name, dir, server, schema)
		require.NoError(t, err)
		defer m.close(t)
		return m.db.Open(t.Context())
	}
	long := strings.Repeat("n", 37)
	for _, name := range []string{long + "_a", long + "_b"} {
		require.NoError(t, open(name, dir), "the other module's replaced schema is not this one's")
		r, err := mover.CopyToSQLite(t.Context(), name)
		require.NoError(t, err)
		require.LessOrEqual(t, len(r.Replaced), 63)
		require.ErrorContains(t, open(name, t.TempDir()), r.Replaced)
	}

	db := server.Database.Open(postgres.SessionOptions{Name: "test", Loose: true, Patient: true}, 1)
	defer func() { require.NoError(t, db.Close()) }()
	_, err = db.ExecContext(t.Context(), "CREATE SCHEMA "+long+"_replaced_1")
	require.NoError(t, err)
	require.ErrorContains(t, open(long+"_c", t.TempDir()), "was moved", "an earlier release only cut the name")
}
