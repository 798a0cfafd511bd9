package storage_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/storage"
)

// TestRepeatedWrites lets one write fail in a batch without savepoints. Each write must have the same outcome as with savepoints.
func TestRepeatedWrites(t *testing.T) {
	t.Parallel()
	s := newStore(t, params(t.TempDir()))
	s.MayRepeat()
	require.NoError(t, s.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, s.Close(context.WithoutCancel(t.Context()))) })

	runs, committed := map[string]int{}, map[string]int{}
	write := func(id string, end error) func(context.Context, *notes) error {
		return func(ctx context.Context, q *notes) error {
			runs[id]++
			require.NoError(t, storage.AfterCommit(ctx, func() { committed[id]++ }))
			require.NoError(t, q.Insert(ctx, id, id))
			return end
		}
	}
	require.Equal(t, []error{nil, nil}, s.writeTogether(t, write("a", nil), write("b", nil)))
	require.Equal(t, map[string]int{"a": 1, "b": 1}, runs, "nothing fails, and nothing runs again")

	require.Equal(t, []error{nil, errOwn, nil, errOwn}, s.writeTogether(t, write("c", nil), write("d", errOwn), write("e", nil), write("f", errOwn)))
	require.Equal(t, map[string]int{"a": 1, "b": 1, "c": 2, "d": 1, "e": 1, "f": 1}, runs, "a second run could hide the failure")
	require.Equal(t, []error{errOwn, nil}, s.writeTogether(t, write("g", errOwn), write("h", nil)))
	require.Equal(t, 1, runs["g"], "after a failure others are expected")

	require.Equal(t, map[string]int{"a": 1, "b": 1, "c": 1, "e": 1, "h": 1}, committed)
	require.Equal(t, map[string]string{"a": "a", "b": "b", "c": "c", "e": "e", "h": "h"}, s.all(t, t.Context()))
}
