package enginetest_test

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	"weak"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/runtime/work/scheduler"
	"holon/modules/storage/schedule"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// openUseAndCloseStore uses a store as a node does for one run of its module. The run leaves a row and a run of its schedule.
func openUseAndCloseStore(t *testing.T, p moduledb.Params, row string) weak.Pointer[moduledb.DB] {
	t.Helper()
	ctx, ran := t.Context(), make(chan struct{}, 1)
	s := storagetest.NewStore(t, p)
	log := eventlog.New(s.DB)
	book, err := scheduler.New(s.DB, []schedule.Schedule{{Name: "order.tidy", Cron: "@yearly", Run: func(context.Context) error {
		ran <- struct{}{}
		return nil
	}}}, p.Log, time.Now)
	require.NoError(t, err)
	require.NoError(t, s.Claim(ctx))
	require.NoError(t, s.Validate(ctx))
	require.NoError(t, s.Open(ctx))
	require.NoError(t, s.RecordHome(ctx, time.Now(), "boot"))
	require.LessOrEqual(t, len(s.Tenure().Marks), 1)
	require.NoError(t, s.Check(ctx))
	require.NoError(t, s.Insert(ctx, row, "x"))
	_, err = log.Ports().Log.Backlog(ctx)
	require.NoError(t, err)
	require.True(t, book.Run("order.tidy"))
	require.NoError(t, book.Start(ctx))
	<-ran
	book.Stop()
	require.NoError(t, s.Close(ctx))
	require.NoError(t, s.Close(ctx))
	return weak.Make(s.DB)
}

func descriptors(t *testing.T) int {
	t.Helper()
	open, err := os.ReadDir("/dev/fd")
	require.NoError(t, err)
	return len(open)
}

// rerun opens and closes the store of one module again and again, while another module writes and the metrics are scraped.
// closed is called after each run.
func rerun(t *testing.T, p moduledb.Params, closed func()) {
	t.Helper()
	runs := 4
	if testenv.Proving() {
		runs = 100
	}
	metrics := prometheus.NewPedanticRegistry()
	p.Metrics = metrics
	openUseAndCloseStore(t, p, "first") // the process keeps some things from their first use on
	goroutines, files := goleak.IgnoreCurrent(), descriptors(t)

	other := p
	other.Module = "user"
	neighbour := storagetest.OpenStore(t, other)
	working, stop := context.WithCancel(t.Context())
	var beside sync.WaitGroup
	defer beside.Wait()
	defer stop()
	beside.Go(func() {
		for i := 0; working.Err() == nil; i++ {
			_, err := metrics.Gather()
			if err == nil {
				err = neighbour.Insert(t.Context(), strconv.Itoa(i), "x")
			}
			if err != nil {
				t.Error(err)
				return
			}
		}
	})
	var stores []weak.Pointer[moduledb.DB]
	for i := range runs {
		require.NoError(t, storagetest.NewStore(t, p).Close(t.Context()), "a store that is never opened")
		stores = append(stores, openUseAndCloseStore(t, p, strconv.Itoa(i)))
		closed()
		for series := range storagetest.GatherMetrics(t, metrics) {
			require.NotContains(t, series, "=order")
		}
	}
	require.Eventually(t, func() bool {
		runtime.GC()
		for _, s := range stores {
			if s.Value() != nil {
				return false
			}
		}
		return true
	}, time.Minute, 10*time.Millisecond, "something keeps a closed store in memory")
	stop()
	beside.Wait()

	last := storagetest.OpenStore(t, p)
	require.Len(t, last.All(t, t.Context()), runs+1)
	require.Contains(t, storagetest.GatherMetrics(t, metrics), "holon_capacity_limit name=order resource=writes")
	require.NoError(t, last.Close(t.Context()))
	require.NoError(t, neighbour.Close(t.Context()))
	goleak.VerifyNone(t, goroutines)
	require.LessOrEqual(t, descriptors(t), files)
}

func TestRerunWithAFile(t *testing.T) { //nolint:paralleltest // it counts the goroutines and descriptors of the process
	p := storagetest.Params(t.TempDir())
	rerun(t, p, func() {
		require.NoFileExists(t, filepath.Join(p.Dir, "order.db-wal"), "a journal makes the next Open check the whole file")
	})
}

func TestRerunOnAServer(t *testing.T) { //nolint:paralleltest // as above
	testenv.Slow(t)
	address := postgrestest.Database(t)
	p := storagetest.Params(t.TempDir())
	p.Server = storagetest.ServerAt(t, address)
	p.Server.Program = "shop"
	rerun(t, p, func() {
		require.Equal(t, "0 leases, 0 locks, 0 claims", storagetest.AsAdmin(t, address, `SELECT format('%s leases, %s locks, %s claims',
			(SELECT count(*) FROM "order".holon_nodes), (SELECT count(*) FROM "order".goose_lock WHERE locked),
			(SELECT count(*) FROM "order".schedule_keepers WHERE until > now()))`))
	})
	require.Equal(t, "0", storagetest.AsAdmin(t, address, `SELECT count(*) FROM pg_locks
		WHERE locktype = 'advisory' AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`))
}

func TestLateCloseLeavesTheMetricsOfTheNextRun(t *testing.T) {
	t.Parallel()
	p, metrics := storagetest.Params(t.TempDir()), prometheus.NewRegistry()
	p.Metrics = metrics
	first := storagetest.NewStore(t, p)
	require.NoError(t, first.Close(t.Context()))
	storagetest.NewStore(t, p)
	before := storagetest.GatherMetrics(t, metrics)
	require.NoError(t, first.Close(t.Context()))
	require.Equal(t, before, storagetest.GatherMetrics(t, metrics))
}

func TestCloseDuringChecks(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s := storagetest.OpenStore(t, p)
		var checks, begun sync.WaitGroup
		for range 4 {
			begun.Add(1)
			checks.Go(func() {
				err := s.Check(t.Context())
				for begun.Done(); err == nil; err = s.Check(t.Context()) {
					s.Stats()
					runtime.Gosched()
				}
				if status.CodeOf(err) != status.Unavailable {
					t.Error(err)
				}
			})
		}
		begun.Wait()
		require.NoError(t, s.Close(t.Context()))
		checks.Wait()
		require.NoError(t, storagetest.OpenStore(t, p).Check(t.Context()))
	})
}

// TestCloseDuringABackup closes one of two stores while the other one is copied.
func TestCloseDuringABackup(t *testing.T) {
	t.Parallel()
	p, to := storagetest.Params(t.TempDir()), filepath.Join(t.TempDir(), "backup")
	order := storagetest.OpenStore(t, p)
	p.Module = "user"
	user := storagetest.OpenStore(t, p)
	require.NoError(t, order.Insert(t.Context(), "large", strings.Repeat("x", 2<<20)))
	closed := make(chan error, 1)
	closeUser := sync.OnceFunc(func() {
		go func() { closed <- user.Close(t.Context()) }()
		for user.Read(t.Context(), func(context.Context, *storagetest.Notes) error { return nil }) == nil {
			runtime.Gosched()
		}
	})
	_, err := backup.Take(t.Context(), backup.Params{
		Stores: []*moduledb.DB{order.DB, user.DB}, To: to, Progress: func(string, int64, int64) { closeUser() },
	})
	require.Equal(t, status.Unavailable, status.CodeOf(err), err)
	require.NoDirExists(t, to)
	require.NoError(t, <-closed)
	require.NoFileExists(t, filepath.Join(p.Dir, "user.db-wal"))

	_, err = backup.Take(t.Context(), backup.Params{Stores: []*moduledb.DB{order.DB, storagetest.OpenStore(t, p).DB}, To: to})
	require.NoError(t, err)
}
