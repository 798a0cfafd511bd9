package pgdriver_test

import (
	"database/sql"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// Work with priority, such as the delivery of events, passes the queue for a connection until it has half of the pool.
func TestPriorityGetsHalfOfThePool(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	d := newDatabase(t, postgrestest.Database(t), 2)
	request := d.open(t, postgres.SessionOptions{Shared: true, Reads: true})
	delivery := d.open(t, postgres.SessionOptions{Shared: true, Reads: true, Loose: true})
	type holder struct {
		name string
		tx   *sql.Tx
	}
	served := make(chan holder, 5)
	var all sync.WaitGroup
	defer all.Wait()
	users := 0
	enqueue := func(name string, db *sql.DB) {
		tx, err := db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		all.Go(func() {
			_, err := tx.ExecContext(t.Context(), "SELECT 1")
			require.NoError(t, err)
			served <- holder{name, tx}
		})
		users++
		require.Eventually(t, func() bool { used, _ := d.Connections(); return used == users }, time.Minute, time.Millisecond)
	}
	enqueue("a", request)
	holders := []holder{<-served}
	enqueue("b", request)
	holders = append(holders, <-served)
	enqueue("request", request)
	enqueue("first delivery", delivery)
	enqueue("second delivery", delivery)
	for i, want := range []string{"first delivery", "request", "second delivery"} {
		require.NoError(t, holders[i].tx.Rollback())
		holders = append(holders, <-served)
		require.Equal(t, want, holders[i+2].name)
	}
	for _, h := range holders[3:] {
		require.NoError(t, h.tx.Rollback())
	}
}
