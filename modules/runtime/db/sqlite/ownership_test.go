package sqlite_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/status"
)

// TestStoreThatLostOwnership checks that a store returns no result once its ownership check fails, and writes nothing afterwards.
func TestStoreThatLostOwnership(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	s := storagetest.OpenStore(t, p)
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
	replaced := errors.New("replaced")
	var left atomic.Int32 // how many more checks succeed
	s.SetOwnershipCheck(func(context.Context) error {
		if left.Add(-1) < 0 {
			return replaced
		}
		return nil
	})
	left.Store(1) // before the transaction, and not after it
	told := false
	err := s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		return errors.Join(q.Insert(ctx, "b", "2"), storage.AfterCommit(ctx, func() { told = true }))
	})
	require.ErrorIs(t, err, replaced)
	require.Equal(t, status.Unavailable, status.CodeOf(err))
	require.False(t, told)

	require.ErrorIs(t, s.Insert(t.Context(), "c", "3"), replaced)
	read := func() error {
		return s.Read(t.Context(), func(ctx context.Context, q *storagetest.Notes) error { _, err := q.Body(ctx, "a"); return err })
	}
	require.ErrorIs(t, read(), replaced)
	left.Store(0)
	require.ErrorIs(t, s.Read(t.Context(), func(context.Context, *storagetest.Notes) error { return storagetest.ErrOwn }), replaced, "nor is what was not found an answer")
	left.Store(1)
	require.ErrorIs(t, s.Write(t.Context(), func(context.Context, *storagetest.Notes) error { return storagetest.ErrOwn }), replaced)
	left.Store(1 << 20)
	require.NoError(t, read())
	require.NotContains(t, s.All(t, t.Context()), "c")
}
