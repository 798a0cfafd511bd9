package pg_test

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// TestMigrationsBehindAPooler checks that migrations wait for a node that the server's sessions do not name, and do not wait for a stale
// session name.
func TestMigrationsBehindAPooler(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := storagetest.NodeAt(t, postgrestest.Pooler(t, postgrestest.Database(t), "transaction", "default_pool_size=2"))
	old := storagetest.OpenStore(t, serverRelease(t, p, "0.1.0"))
	next := withoutTransaction(t, p, breaking+"CREATE INDEX CONCURRENTLY by_body ON notes (body);")
	s, opened := openInBackground(t, next)
	requireEventually(t, "the migration waits", func() bool { return len(opened) > 0 || strings.Contains(s.Progress(), "node-0.1.0") })
	require.NoError(t, old.Insert(t.Context(), "a", "1"))
	require.Empty(t, opened)
	require.NoError(t, old.Close(t.Context()))
	require.Equal(t, "0", queryValue(t, p, "SELECT count(*) FROM holon_nodes WHERE node = 'node-0.1.0'"))
	require.NoError(t, <-opened)
	require.Equal(t, "true", queryValue(t, p, "SELECT indisvalid FROM pg_index WHERE indexrelid = 'by_body'::regclass"))
}

// TestBreakingMigrationWaitsForANodeWithoutALease checks that a node of an earlier release is recognized by the name of its sessions.
func TestBreakingMigrationWaitsForANodeWithoutALease(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	p := storagetest.PostgresParams(t, address)
	storagetest.OpenAndClose(t, p)
	end := holdTransaction(t, address, "SET application_name = 'holon order early'")
	s, opened := openInBackground(t, serverRelease(t, p, "0.2.0", breaking+"DROP TABLE IF EXISTS nothing"))
	requireEventually(t, "the migration waits", func() bool { return len(opened) > 0 || strings.Contains(s.Progress(), "to stop: early") })
	require.Empty(t, opened)
	end()
	require.NoError(t, <-opened)
}

// TestNodeWhoseWritesAllWait checks that a node stays healthy and serves reads while it cannot renew its lease, and writes again at once
// afterwards.
func TestNodeWhoseWritesAllWait(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	p := storagetest.NodeAt(t, address)
	admin := p
	p.Server = &moduledb.Server{Database: p.Server.Database.WithConnections(2)}
	s := storagetest.OpenStore(t, p)
	end := holdTransaction(t, address, "LOCK TABLE notes IN SHARE MODE")
	var writes sync.WaitGroup
	writes.Go(func() { _ = s.Insert(t.Context(), "waits", "") }) // on a slow machine it runs out of time
	requireEventually(t, "the write waits", func() bool {
		return queryValue(t, admin, "SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = 'notes'::regclass") != "0"
	})
	pg.AgeLease(s.DB)
	require.NoError(t, s.Check(t.Context()))
	require.Empty(t, s.All(t, t.Context()))
	end()
	writes.Wait()
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
}

func TestServerThatIsMadeReadOnly(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	address := postgrestest.Start(t).Database(t)
	s := storagetest.OpenStore(t, storagetest.NodeAt(t, address))
	for _, readOnly := range []bool{true, false} {
		storagetest.AsAdmin(t, address, "ALTER SYSTEM SET default_transaction_read_only = "+strconv.FormatBool(readOnly), "SELECT pg_reload_conf()")
		requireEventually(t, "the check follows", func() bool {
			pg.AgeLease(s.DB)
			return (s.Check(t.Context()) != nil) == readOnly
		})
	}
}

// TestNodeWhoseSchemaIsGone checks that the node does not write to a table of the same name in the schema public.
func TestNodeWhoseSchemaIsGone(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	s := storagetest.OpenStore(t, storagetest.NodeAt(t, address))
	storagetest.AsAdmin(t, address, `CREATE TABLE notes (LIKE "order".notes)`, `ALTER SCHEMA "order" RENAME TO order_before`, "SELECT 1")
	pg.AgeLease(s.DB)
	err := s.Insert(t.Context(), "a", "1")
	require.Equal(t, status.Unavailable, status.CodeOf(err), "%v", err)
	require.Error(t, s.Check(t.Context()))
	require.Equal(t, "0", storagetest.AsAdmin(t, address, "SELECT count(*) FROM notes"))
}
