package enginetest_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
)

// TestStaleContext checks that the context of an ended write function joins no transaction, although its request is reused.
func TestStaleContext(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	var stale context.Context
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, _ *storagetest.Notes) error {
		stale = ctx
		return nil
	}))
	require.NoError(t, s.Write(t.Context(), func(context.Context, *storagetest.Notes) error {
		_, err := s.Within(stale)
		require.ErrorContains(t, err, "not inside a transaction of this database")
		require.ErrorContains(t, storage.AfterCommit(stale, func() { t.Error("called") }), "not inside a transaction")
		return nil
	}))
}
