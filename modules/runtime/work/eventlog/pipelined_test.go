package eventlog_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/storage"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// Handlers share round trips in a pipelined batch. They still see only true row counts, and the store
// runs none of them twice.
func TestPipelinedHandlers(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	link := postgrestest.StartLink(t, postgrestest.Database(t), 0)
	m := openShared(t, databaseParams(t, "order", link.Address))
	db := moduledb.SQL(m.db)
	const size = 50
	var batches int
	// handleBatch returns the number of handler runs and of round trips.
	handleBatch := func(pipelined bool, handle func(ctx context.Context, id string) error) (runs, trips int, err error) {
		batches++
		effects := make([]*model.Effect, size)
		for i := range effects {
			id := fmt.Sprint(batches, "-", i)
			effects[i] = &model.Effect{Receipt: model.Receipt{Subscriber: counter, Event: id}, Context: t.Context(), Pipelined: pipelined,
				Run: func(ctx context.Context) error { runs++; return handle(ctx, id) }}
		}
		before := link.RoundTrips()
		err = m.HandleBatch(t.Context(), effects)
		return runs, link.RoundTrips() - before, err
	}
	const insertOrder = `INSERT INTO orders (id) VALUES ($1)`
	insertTwo := func(ctx context.Context, id string) error {
		if _, err := db.ExecContext(ctx, insertOrder, id); err != nil {
			return err
		}
		return m.exec(ctx, insertOrder, id+" by bound queries")
	}

	runs, trips, err := handleBatch(true, insertTwo)
	require.NoError(t, err)
	require.Equal(t, size, runs)
	require.Less(t, trips, size/2)
	require.Equal(t, 2*size, m.count(t, t.Context(), `SELECT count(*) FROM orders`))
	_, trips, err = handleBatch(false, insertTwo)
	require.NoError(t, err)
	require.GreaterOrEqual(t, trips, 2*size)

	runs, _, err = handleBatch(true, func(ctx context.Context, id string) error {
		result, err := db.ExecContext(ctx, `DELETE FROM orders WHERE id = $1`, id)
		require.NoError(t, err)
		deleted, err := result.RowsAffected()
		require.Zero(t, deleted)
		return err
	})
	require.NoError(t, err)
	require.Equal(t, size, runs)

	// Each of these handlers also publishes an event, and the statement of one fails.
	_, _, err = handleBatch(true, func(ctx context.Context, id string) error {
		require.NoError(t, insertTwo(ctx, id))
		require.NoError(t, m.Append(ctx, order(created, 1), nil, func([]model.Delivery) { t.Error("committed", id) }))
		if id == "4-20" {
			return m.exec(ctx, insertOrder, id)
		}
		return nil
	})
	require.True(t, storage.IsUnique(err), err)
	require.Zero(t, m.count(t, t.Context(), `SELECT count(*) FROM events`))
	require.Zero(t, m.count(t, t.Context(), `SELECT count(*) FROM inbox WHERE event LIKE '4-%'`))
	require.Zero(t, m.count(t, t.Context(), `SELECT count(*) FROM orders WHERE id LIKE '4-%'`))

	_, _, err = handleBatch(true, func(ctx context.Context, id string) error {
		if id != "5-2" {
			return insertTwo(ctx, id)
		}
		var earlier int
		require.NoError(t, db.QueryRowContext(ctx, `SELECT count(*) FROM orders WHERE id LIKE '5-%'`).Scan(&earlier))
		require.Equal(t, 4, earlier)
		return insertTwo(ctx, "5-0")
	})
	require.True(t, storage.IsUnique(err), err)
	require.Zero(t, m.count(t, t.Context(), `SELECT count(*) FROM inbox WHERE event LIKE '5-%'`))
}

// A batch of handlers gets the next free session, however many other writes wait for one.
func TestHandlersDoNotQueueBehindWrites(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := postgresParams(t, "order")
	p.Server.Writers = 1
	m := openShared(t, p)
	const writers = 40
	var written atomic.Int64
	var all sync.WaitGroup
	defer all.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range writers {
		all.Go(func() {
			for m.exec(ctx, `SELECT pg_sleep(0.001)`) == nil {
				written.Add(1)
			}
		})
	}
	require.Eventually(t, func() bool { return written.Load() > 2*writers }, time.Minute, time.Millisecond)
	fewestAhead := int64(writers)
	for try := range 10 { // this goroutine may be paused before it joins the queue
		before := written.Load()
		require.NoError(t, m.HandleBatch(ctx, []*model.Effect{{Receipt: model.Receipt{Subscriber: counter, Event: fmt.Sprint(try)}, Context: ctx,
			Run: func(context.Context) error {
				fewestAhead = min(fewestAhead, written.Load()-before)
				return nil
			}}}))
	}
	require.Less(t, fewestAhead, int64(writers/4))
}
