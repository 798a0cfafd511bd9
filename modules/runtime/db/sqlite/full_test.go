package sqlite_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/storagetest"
	"holon/transport/status"
)

func TestFullDatabase(t *testing.T) {
	t.Parallel()
	p, metrics := storagetest.SharingParams(t.TempDir()), prometheus.NewRegistry()
	p.Metrics = metrics
	s := storagetest.OpenStore(t, p)
	require.NoError(t, s.Insert(t.Context(), "before", "1"))
	s.LimitPages(t, 8)

	want := map[string]string{"before": "1"}
	big := strings.Repeat("x", 8000)
	var fns []func(context.Context, *storagetest.Notes) error
	for i := range 20 {
		fns = append(fns, storagetest.Inserting(fmt.Sprint(i), big))
	}
	full := 0
	for i, err := range s.WriteTogether(t, fns...) {
		if err == nil {
			want[fmt.Sprint(i)] = big
			continue
		}
		full++
		e := status.From(err)
		require.Equal(t, status.StorageFull, e.Code, "%v", err)
		require.NotEmpty(t, e.Details[status.DetailRetryAfter])
		require.NotEmpty(t, e.Details[status.DetailHint])
		require.NotContains(t, e.Message+e.Details[status.DetailHint], p.Dir, "a client learns no path")
	}
	require.NotZero(t, full)
	require.NotZero(t, storagetest.GatherMetrics(t, metrics)["holon_storage_writes_total module=order result=lost"])
	require.Equal(t, want, s.All(t, t.Context()), "told committed and only told committed")

	s.LimitPages(t, 1000)
	require.NoError(t, s.Insert(t.Context(), "after", big), "room again, and it goes on")
}

func TestFullDatabaseTakesTheWholeTransaction(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.SharingParams(t.TempDir()))
	s.LimitPages(t, 4)
	told := s.WriteTogether(t,
		storagetest.Inserting("small", "1"),
		func(ctx context.Context, q *storagetest.Notes) error {
			require.Error(t, q.Insert(ctx, "big", strings.Repeat("x", 100_000)))
			require.Error(t, q.Insert(ctx, "stray", "2"), "from here on it would commit by itself")
			return nil // as if all were well
		},
		storagetest.Inserting("next", "3"),
	)
	require.Error(t, told[0], "its row went with the transaction that the database gave up")
	require.Error(t, told[1])
	require.NoError(t, told[2], "not begun then, so it has a transaction of its own")
	require.Equal(t, map[string]string{"next": "3"}, s.All(t, t.Context()))
}

func TestFullDatabaseAlone(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	s.LimitPages(t, 4)
	err := s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		_ = q.Insert(ctx, "big", strings.Repeat("x", 100_000))
		_ = q.Insert(ctx, "stray", "2")
		return nil
	})
	require.Error(t, err)
	require.Empty(t, s.All(t, t.Context()))
}
