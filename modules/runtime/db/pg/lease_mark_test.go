package pg_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

func TestLeaseOfHolon05(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	p := storagetest.PostgresParams(t, address)
	storagetest.OpenAndClose(t, serverRelease(t, p, "0.1.0"))
	const takeLease = `INSERT INTO "order".holon_nodes VALUES ('old', 'early', '', now() + interval '30 seconds')
		ON CONFLICT (id) DO UPDATE SET until = excluded.until`
	storagetest.AsAdmin(t, address, `ALTER TABLE "order".holon_nodes DROP CONSTRAINT needs_holon_06_or_later`, takeLease, "SELECT 1")
	next := serverRelease(t, p, "0.2.0", "CREATE TABLE added (id bigint)")
	startAndWait := func() <-chan error {
		s, opened := openInBackground(t, next)
		requireEventually(t, "the start waits", func() bool { return len(opened) > 0 || strings.Contains(s.Progress(), "to end: early") })
		require.Empty(t, opened)
		return opened
	}

	opened := startAndWait()
	storagetest.AsAdmin(t, address, takeLease, "SELECT 1") // the node lives
	require.ErrorContains(t, <-opened, "stop the nodes of holon 0.5 or earlier first: schema order is in use by early")
	require.Equal(t, "true", queryValue(t, p, "SELECT to_regclass('added') IS NULL"), "a refused start must change nothing")

	opened = startAndWait()
	storagetest.AsAdmin(t, address, `UPDATE "order".holon_nodes SET until = now()`, "SELECT 1") // the node was killed
	require.NoError(t, <-opened)

	db := p.Server.Database.Open(postgres.SessionOptions{Schema: p.Module, Name: "test", Loose: true}, 1)
	defer func() { require.NoError(t, db.Close()) }()
	_, err := db.ExecContext(t.Context(), takeLease) // the node starts again
	require.ErrorContains(t, err, "needs_holon_06_or_later")
}
