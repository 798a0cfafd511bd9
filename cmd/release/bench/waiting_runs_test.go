package bench

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// TestWaitingRuns proves that 100,000 waiting runs hold no goroutines and add under 20 MB, also after a restart of the node in this
// process. Each run has done a step, and awaits an event with a deadline. The baseline is the same node after some finished runs. On SQLite
// these are enough to fill the writer's page cache, which any data fills.
func TestWaitingRuns(t *testing.T) {
	testenv.LongProof(t)
	t.Run("sqlite", func(t *testing.T) { proveWaitingRuns(t, "", 25_000) })
	t.Run("postgres", func(t *testing.T) { proveWaitingRuns(t, startPostgres(t).newDatabase(t).address, 2000) })
}

func proveWaitingRuns(t *testing.T, address string, warmUp int) {
	const batchSize = 500
	finished, waiting := intFromEnv(t, "HOLON_BENCH_FINISHED", warmUp), intFromEnv(t, "HOLON_BENCH_RUNS", 100_000)
	var calls atomic.Int64
	paid := contract.Topic[flowInput]{Name: "work.paid", Schema: 1, Key: flowInput.key}
	flow := steps.Flow[flowInput]{Name: "work.buy", Key: flowInput.key, Deadline: 24 * time.Hour}
	part := modules.Flow(flow, func(r *steps.Run, _ flowInput) error {
		_, err := steps.Call(r, "reserve", func(context.Context, contract.Once, struct{}) (int64, error) { return calls.Add(1), nil }, struct{}{})
		if err == nil {
			_, err = steps.Await(r, paid, 0)
		}
		return err
	}, modules.Signal(paid, flowInput.key))
	dir := t.TempDir()
	n := startFlowNode(t, dir, address, part, paid)

	awaitStatus := func(status steps.Status, count int) {
		await(t, "the runs to be "+string(status), 15*time.Minute, func() bool {
			return int(queryNumber(t, n.db, `SELECT count(*) FROM holon_flow_runs WHERE status = $1`, string(status))) == count
		})
	}
	start := func(first, end int) {
		for id := first; id < end; id += batchSize {
			require.NoError(t, n.startRuns(t.Context(), flow, id, min(id+batchSize, end)))
		}
		await(t, "the steps", 15*time.Minute, func() bool { return calls.Load() >= int64(end) })
		awaitStatus(steps.Waiting, end-first)
	}
	finish := func(first, end int) {
		require.NoError(t, storage.Transact(t.Context(), n.db, func(ctx context.Context) (err error) {
			for id := first; id < end && err == nil; id++ {
				err = n.outbox.Publish(ctx, paid.Fact(flowInput{id}))
			}
			return err
		}))
		awaitStatus(steps.Done, end)
	}

	start(0, finished)
	finish(0, finished)
	before := measureFootprint(t)
	start(finished, finished+waiting)
	t.Run("waiting", before.requireSmallGrowth)

	require.NoError(t, n.stop())
	n = startFlowNode(t, dir, address, part, paid)
	awaitStatus(steps.Waiting, waiting)
	finish(finished, finished+1) // shows that the new node is at work, and that a run can still continue
	t.Run("restarted", before.requireSmallGrowth)
	require.EqualValues(t, finished+waiting, calls.Load(), "calls of the step")
}

// footprint is what this process holds after a garbage collection.
type footprint struct{ goroutines, heapMB, residentMB float64 }

// measureFootprint returns the lowest values of many samples, which leaves out the node's periodic work.
func measureFootprint(t *testing.T) footprint {
	self, err := procfs.Self()
	require.NoError(t, err)
	f := footprint{math.Inf(1), math.Inf(1), math.Inf(1)}
	for range 20 {
		<-time.After(100 * time.Millisecond)
		debug.FreeOSMemory()
		var memory runtime.MemStats
		runtime.ReadMemStats(&memory)
		status, err := self.NewStatus()
		require.NoError(t, err)
		f = footprint{min(f.goroutines, float64(runtime.NumGoroutine())), min(f.heapMB, float64(memory.HeapAlloc)/1e6),
			min(f.residentMB, float64(status.VmRSS)/1e6)}
	}
	return f
}

func (f footprint) requireSmallGrowth(t *testing.T) {
	const maxMB, maxGoroutines = 20.0, 20.0 // the goroutines vary with the open connections
	now := measureFootprint(t)
	t.Logf("goroutines %.0f %+.0f, live heap %.1f %+.1f MB, resident %.1f %+.1f MB",
		f.goroutines, now.goroutines-f.goroutines, f.heapMB, now.heapMB-f.heapMB, f.residentMB, now.residentMB-f.residentMB)
	require.Less(t, now.goroutines-f.goroutines, maxGoroutines, "added goroutines")
	require.Less(t, now.heapMB-f.heapMB, maxMB, "added MB of live heap")
	require.Less(t, now.residentMB-f.residentMB, maxMB, "added MB of resident memory")
}
