package modules_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/testkit/testenv"
)

// TestManyTimers fires 2,000 timers within a second while as many are set for next year. Its long form fires 100,000 within a minute
// beside a million others. Each timer fires once, and the timers of a key fire in the order in which they are due.
func TestManyTimers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	due, waiting, within := 2_000, 2_000, time.Second
	if testenv.Proving() {
		due, waiting, within = 100_000, 1_000_000, time.Minute
	}
	dir := t.TempDir()
	before := &tower{}
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{before.module()}, modulestest.Dir(dir))
	before.setDistantTimers(t, waiting)
	n.Stop()

	w := &tower{}
	empty, began := heapBytes(), time.Now()
	n = modulestest.Start(t, modulestest.InProcess, []modules.Module{w.module()}, modulestest.Dir(dir))
	if took := time.Since(began); testenv.Proving() { // other tests use memory too
		more := heapBytes() - empty
		t.Logf("the module starts with %d waiting timers in %s, and has %d KiB more in memory", waiting, took.Round(time.Millisecond), more>>10)
		require.Less(t, more, int64(waiting)*10, "they are in memory")
	}

	first := time.Now().Add(within) // by then all are set
	at := func(i int64) time.Time { return first.Add(time.Duration(i) * within / time.Duration(due)) }
	for some := range slices.Chunk(upTo(due), 1000) {
		require.NoError(t, w.write(t, func(ctx context.Context) error {
			for _, i := range some { // a bell rings in the first half of the time, and fades in the second
				bell, topic := i, rang
				if half := int64(due / 2); i >= half {
					bell, topic = i-half, faded
				}
				if err := w.outbox.PublishAt(ctx, at(i), topic.Fact(ring{fmt.Sprint(bell), i})); err != nil {
					return err
				}
			}
			return nil
		}))
	}
	late := max(time.Since(first), 0)
	require.Eventually(t, func() bool { return w.count() >= due }, 10*time.Minute, 10*time.Millisecond)
	n.AwaitEvents(t)
	require.Equal(t, due, w.count(), "each once")

	last := make(map[string]int64)
	var lags []time.Duration
	for i, r := range w.all() {
		if before, again := last[r.Bell]; again {
			require.Greater(t, r.N, before, "the order of bell %s", r.Bell)
		}
		last[r.Bell] = r.N
		lags = append(lags, w.at[i].Sub(at(r.N)))
	}
	require.Len(t, last, due/2)
	slices.Sort(lags)
	require.Positive(t, lags[0], "none goes off early")
	t.Logf("%d timers within %s, the last of them set %s after the first was due: lag %s in the middle, %s for 99%%, %s at most",
		due, within, late.Round(time.Millisecond), lags[len(lags)/2].Round(time.Millisecond), lags[len(lags)*99/100].Round(time.Millisecond), lags[len(lags)-1].Round(time.Millisecond))
}

// setDistantTimers sets timers for next year.
func (w *tower) setDistantTimers(t *testing.T, n int) {
	t.Helper()
	require.NoError(t, w.sql.Write(t.Context(), func(ctx context.Context, q sqlconn.DBTX) error {
		_, err := q.ExecContext(ctx, `WITH RECURSIVE numbers (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM numbers WHERE i < $1)
			INSERT INTO timers (topic, key, due, version, schema, data) SELECT 'bell.rang', 'next year ' || i, $2 + i, 1, 1, '{}' FROM numbers`,
			n, time.Now().AddDate(1, 0, 0).UnixMicro())
		return err
	}))
}

func (w *tower) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.received)
}

func upTo(n int) []int64 {
	out := make([]int64, n)
	for i := range out {
		out[i] = int64(i)
	}
	return out
}

// heapBytes returns the number of heap bytes in use.
func heapBytes() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
