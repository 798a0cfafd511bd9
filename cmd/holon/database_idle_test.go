package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
)

// TestIdleStatements counts what nodes send to their server while nothing happens. One node has the most to do, as it delivers everything.
func TestIdleStatements(t *testing.T) {
	testenv.Proof(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	// What nodes do regularly comes at least once in a period.
	const period, most = 5 * time.Second, 15.0
	sizes := []int{1}
	if testenv.Proving() {
		sizes = []int{1, 3, 6}
	}
	database := postgrestest.Start(t, "shared_preload_libraries=pg_stat_statements").Database(t)
	initDatabase(t, database)
	conn, err := pgx.Connect(t.Context(), database)
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(context.WithoutCancel(t.Context()))) }()
	_, err = conn.Exec(t.Context(), "CREATE EXTENSION pg_stat_statements")
	require.NoError(t, err)
	rate := func() (perSecond float64) {
		_, err := conn.Exec(t.Context(), "SELECT pg_stat_statements_reset()")
		require.NoError(t, err)
		<-time.After(period)
		require.NoError(t, conn.QueryRow(t.Context(), `SELECT sum(calls) / (SELECT extract(epoch FROM now() - stats_reset) FROM pg_stat_statements_info)
			FROM pg_stat_statements WHERE query NOT LIKE '%pg_stat_statements%'`).Scan(&perSecond))
		return perSecond
	}

	dir := t.TempDir()
	first, nodes := start(t, dir, "--name", "n0", "--database", database), 1
	(&person{t: t, url: first.URL}).register("ada@example.com")
	for _, size := range sizes {
		for ; nodes < size; nodes++ {
			start(t, dir, "--name", fmt.Sprint("n", nodes), "--database", database, "--join", first.gossip())
		}
		// The first periods also have the end of the start, and checkpoints that move.
		each := rate() / float64(size)
		for try := 0; try < 3 && (each > most || testenv.Proving()); try++ {
			each = rate() / float64(size)
		}
		t.Logf("%d nodes: %.1f statements a second each", size, each)
		require.LessOrEqual(t, each, most)
	}
}
