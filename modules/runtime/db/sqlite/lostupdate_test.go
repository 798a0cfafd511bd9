package sqlite_test

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
)

// A read with another context is what sqlx's Get makes, and GORM without WithContext.
func TestWrittenRowIsALock(t *testing.T) {
	t.Parallel()
	const callers, rounds = 8, 25
	h := storagetest.OpenSQLFixture(t, storagetest.Params(t.TempDir()))
	require.NoError(t, h.Insert(t.Context(), "counter", "0"))
	addOne := func(ctx context.Context) error {
		if _, err := h.SQL.ExecContext(ctx, `UPDATE notes SET body = body WHERE id = 'counter'`); err != nil {
			return err
		}
		var count int
		if err := h.SQL.QueryRowContext(t.Context(), `SELECT body FROM notes WHERE id = 'counter'`).Scan(&count); err != nil {
			return err
		}
		_, err := h.SQL.ExecContext(ctx, `UPDATE notes SET body = $1 WHERE id = 'counter'`, count+1)
		return err
	}
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for range rounds {
				if err := storage.Transact(t.Context(), h.SQL, addOne); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	require.Equal(t, "200", h.All(t, t.Context())["counter"])
}
