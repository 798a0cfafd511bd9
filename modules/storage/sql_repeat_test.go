package storage_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
	"holon/modules/storage/postgres/postgrestest"
)

// Only a module that has declared MayRepeat sees guessed results, and its functions then run again to get the true ones.
func TestSQLMayRepeat(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p storage.Params) {
		h := openSQLFixture(t, p)
		require.NoError(t, add(t.Context(), h.sql, "taken"))
		// transact returns what each run of a function has seen of one statement.
		transact := func(text string, look func(sql.Result, error) any) (seen []any) {
			_ = storage.Transact(t.Context(), h.sql, func(ctx context.Context) error {
				result, err := h.sql.ExecContext(ctx, text, "taken")
				seen = append(seen, look(result, err))
				return err
			})
			return seen
		}
		count := func(result sql.Result, err error) any {
			require.NoError(t, err)
			n, err := result.RowsAffected()
			require.NoError(t, err)
			return int(n)
		}
		key := func(_ sql.Result, err error) any { return storage.UniqueKey(err) }
		const insert = `INSERT INTO notes (id, body) VALUES ($1, '')`
		require.Equal(t, []any{0}, transact(insertNew, count))
		require.Equal(t, []any{"notes(id)"}, transact(insert, key))

		storage.MayRepeat(h.DB)
		counts, keys := []any{0}, []any{"notes(id)"}
		if h.Shared() {
			counts, keys = []any{1, 0}, []any{"", "notes(id)"}
		}
		require.Equal(t, counts, transact(insertNew, count))
		require.Equal(t, keys, transact(insert, key))
		require.Len(t, transact(insertNew, key), 1, "a count that nobody reads is not guessed")

		require.Equal(t, 0, count(h.sql.ExecContext(t.Context(), insertNew, "taken")), "a statement by itself has its true result")
		require.Equal(t, "notes(id)", key(h.sql.ExecContext(t.Context(), insert, "taken")))
		tx := h.begin(t, t.Context())
		require.Equal(t, 0, count(tx.ExecContext(t.Context(), insertNew, "taken")), "BeginTx cannot run its caller again")
		require.NoError(t, tx.Commit())
		require.Equal(t, []string{"taken"}, h.take(t))
	})
}

func TestSQLMayRepeatSharesRoundTrips(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	link := postgrestest.StartLink(t, postgrestest.Database(t), 0)
	h := openSQLFixture(t, postgresParams(t, link.Address))
	storage.MayRepeat(h.DB)
	const writes = 64
	var runs atomic.Int64
	insert := func(i int) error {
		return storage.Transact(t.Context(), h.sql, func(ctx context.Context) error {
			defer runs.Add(1)
			return add(ctx, h.sql, fmt.Sprint(i))
		})
	}
	require.NoError(t, insert(0))
	before, end := link.RoundTrips(), link.Silence()
	var all sync.WaitGroup
	for i := 1; i < writes; i++ {
		all.Go(func() { require.NoError(t, insert(i)) })
	}
	require.Eventually(t, func() bool { return runs.Load() == writes }, 10*time.Second, time.Millisecond, "no function waits for the server")
	end()
	all.Wait()
	require.Less(t, link.RoundTrips()-before, writes/2)
	require.Len(t, h.take(t), writes)
}
