package sqlite_test

import (
	"context"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
)

func TestMetrics(t *testing.T) {
	t.Parallel()
	p, metrics := storagetest.SharingParams(t.TempDir()), prometheus.NewRegistry()
	p.Metrics = metrics
	s := storagetest.OpenStore(t, p)
	s.WriteTogether(t, storagetest.Inserting("a", "1"), storagetest.Inserting("a", "2"))
	release := s.BlockWriter(t)
	ctx, cancel := context.WithCancel(t.Context())
	told := make(chan error)
	go func() { told <- s.Insert(ctx, "b", "3") }()
	s.AwaitQueued(t, 1)
	cancel()
	require.Error(t, <-told)
	release()
	s.AwaitQueued(t, 0) // the writer skips the abandoned write when it reaches it

	stats := s.Stats()
	require.Equal(t, map[string]float64{
		"holon_capacity_used name=order resource=writes":           0,
		"holon_capacity_limit name=order resource=writes":          1024,
		"holon_storage_file_bytes module=order":                    float64(stats.File),
		"holon_storage_journal_bytes module=order":                 float64(stats.Journal),
		"holon_storage_reusable_bytes module=order":                0,
		"holon_storage_commits_total module=order":                 3,
		"holon_storage_writes_total module=order result=abandoned": 1,
		"holon_storage_writes_total module=order result=committed": 3,
		"holon_storage_writes_total module=order result=failed":    1,
		"holon_storage_writes_total module=order result=lost":      0,
		"holon_storage_batch_size module=order":                    3,
		"holon_storage_commit_duration_seconds module=order":       3,
		"holon_storage_queue_wait_seconds module=order":            4,
		"holon_storage_queue_length module=order":                  0,
		"holon_storage_retries_total module=order":                 0,
		"holon_storage_server_busy module=order":                   0,
	}, storagetest.GatherMetrics(t, metrics))
}

func TestMetricsOfOneNode(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	p.Metrics = prometheus.NewRegistry()
	_, err := moduledb.New(p)
	require.NoError(t, err)
	_, err = moduledb.New(p)
	require.ErrorContains(t, err, "register metrics", "the same module twice")
	p.Module = "user"
	_, err = moduledb.New(p)
	require.NoError(t, err, "another module of the same node")
}
