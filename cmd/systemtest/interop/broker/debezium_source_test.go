package broker_test

import (
	"database/sql"
	"sync"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
)

// debeziumSource is a database that Debezium reads.
type debeziumSource struct {
	*sql.DB
	url string
}

func startSourceServer(t testing.TB) *postgrestest.Server {
	return postgrestest.Start(t, "wal_level=logical", "max_replication_slots=20")
}

func newDebeziumSource(t testing.TB, server *postgrestest.Server) debeziumSource {
	t.Helper()
	url := server.Database(t)
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return debeziumSource{db, url}
}

// run runs each text of statements in its own transaction.
func (s debeziumSource) run(t testing.TB, transactions ...string) {
	t.Helper()
	for _, statements := range transactions {
		_, err := s.ExecContext(t.Context(), statements)
		require.NoError(t, err, statements)
	}
}

// awaitStreaming waits until a connector has finished its snapshot.
func (s debeziumSource) awaitStreaming(t testing.TB) {
	t.Helper()
	const query = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'START_REPLICATION%'`
	await(t, "the end of the snapshot", func() error { return s.QueryRowContext(t.Context(), query).Scan() })
}

// keepInserting commits equal rows to the table tags, one at a time, until stop is called.
func (s debeziumSource) keepInserting(t testing.TB) (stop func()) {
	var writer sync.WaitGroup
	var err error
	stopped, tick := make(chan struct{}), time.Tick(2*time.Millisecond)
	writer.Go(func() {
		for err == nil {
			select {
			case <-stopped:
				return
			case <-tick:
				_, err = s.ExecContext(t.Context(), `INSERT INTO tags VALUES (5, 'meanwhile')`)
			}
		}
	})
	return func() {
		close(stopped)
		writer.Wait()
		require.NoError(t, err)
	}
}
