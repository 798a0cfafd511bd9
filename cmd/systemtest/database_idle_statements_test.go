package systemtest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// TestIdleStatements checks that an idle node sends PostgreSQL at most 18 statements a second. A single node is the worst case,
// because it delivers all events.
func TestIdleStatements(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	// Every periodic task of a node runs at least once in a period.
	const period, most = 5 * time.Second, 18.0
	sizes := []int{1}
	if testenv.Proving() {
		sizes = []int{1, 3, 6}
	}
	database := postgrestest.Start(t, "logging_collector=on", "log_statement=all").Database(t)
	initDatabase(t, database)
	conn, err := pgx.Connect(t.Context(), database+"?log_statement=none")
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(context.WithoutCancel(t.Context()))) }()
	logged := func() (n float64) { // pg_stat_statements misses a BEGIN or COMMIT that is prepared
		require.NoError(t, conn.QueryRow(t.Context(), `SELECT regexp_count(pg_read_file(pg_current_logfile()), 'LOG:  (statement|execute)')`).Scan(&n))
		return n
	}
	rate := func() (perSecond float64) {
		before, began := logged(), time.Now()
		<-time.After(period)
		return (logged() - before) / time.Since(began).Seconds()
	}

	dir := t.TempDir()
	first, nodes := start(t, dir, "--name", "n0", "--database", database), 1
	(&apiClient{t: t, url: first.URL}).register("ada@example.com")
	for _, size := range sizes {
		for ; nodes < size; nodes++ {
			start(t, dir, "--name", fmt.Sprint("n", nodes), "--database", database, "--join", first.GossipAddr())
		}
		// The first periods also include the end of the start, and checkpoints that still advance.
		for began := time.Now(); rate()/float64(size) > most; {
			require.Less(t, time.Since(began), time.Minute, "%d nodes do not become idle", size)
		}
		// One quiet period could be chance, so the result comes from the next two, and is measured only once.
		each := (rate() + rate()) / 2 / float64(size)
		t.Logf("%d nodes: %.1f statements a second each", size, each)
		require.LessOrEqual(t, each, most)
		require.Positive(t, each)
	}
}
