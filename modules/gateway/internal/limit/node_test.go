package limit_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/limit"
)

// node is a limit.CPULimiter for one core whose rounds the test starts. It runs in a synctest bubble.
type node struct {
	*limit.CPULimiter
	asked atomic.Int64
	// in has the names of the admitted requests, and out counts the rejected ones.
	in  chan string
	out atomic.Int64
	// leaving is closed when the server stops.
	leaving chan struct{}
}

// withNode runs a test with a node whose first round is full.
func withNode(t *testing.T, test func(*testing.T, *node)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := &node{in: make(chan string, 10_000), leaving: make(chan struct{})}
		n.CPULimiter = limit.NewCPULimiter(1, func() { n.asked.Add(1) })
		defer close(n.leaving)
		for range 64 {
			require.True(t, n.TryAdmit())
		}
		require.False(t, n.TryAdmit())
		test(t, n)
	})
}

// enter queues count more requests.
func (n *node) enter(name string, class limit.PriorityClass, count int) {
	<-time.After(time.Millisecond)
	for range count {
		go func() {
			if n.WaitForAdmission(class, time.Now(), n.leaving) {
				n.in <- name
			} else {
				n.out.Add(1)
			}
		}()
	}
	synctest.Wait()
}

// round starts a round and counts the admitted requests by name. The first of them starts after the delay.
func (n *node) round(runnable int, delay time.Duration) map[string]int {
	n.AdmitNextBatch(runnable, time.Now().Add(-delay))
	synctest.Wait()
	count := map[string]int{}
	for len(n.in) > 0 {
		count[<-n.in]++
	}
	return count
}

// With a free core, each probe returns at once, so any number of requests is admitted although none ends.
func TestNodeWithAFreeCore(t *testing.T) {
	t.Parallel()
	var due bool
	n, rounds := limit.NewCPULimiter(1, func() { due = true }), 0
	for range 10_000 {
		require.True(t, n.TryAdmit())
		if due {
			n.AdmitNextBatch(0, time.Now())
			due, rounds = false, rounds+1
		}
	}
	require.Less(t, rounds, 10_000/32)
	require.Zero(t, n.State())
}

func TestOverloadedNode(t *testing.T) {
	t.Parallel()
	withNode(t, func(t *testing.T, n *node) {
		n.enter("", limit.Read, 200)
		require.Empty(t, n.in)
		asked := n.asked.Load()
		require.Equal(t, 64, n.round(0, 0)[""])
		require.Greater(t, n.asked.Load(), asked, "nobody else may come to ask for the next round")
		require.False(t, n.TryAdmit(), "nobody passes those who wait")
		require.Equal(t, limit.LimiterState{Limit: 64, InFlight: 64, Queued: 136}, n.State())
		require.Equal(t, 24, n.round(40, 0)[""], "what still waits for a core counts")
		require.Equal(t, 4, n.round(1000, 0)[""], "but never stops all requests")
		require.Equal(t, 64, n.round(0, 0)[""])
		require.Equal(t, 44, n.round(0, 0)[""])
		require.True(t, n.TryAdmit(), "the overload is over")
		require.Zero(t, n.out.Load())
	})
}

// Costly requests make the rounds smaller. One long computation between cheap requests does not.
func TestCostlyRequestsMakeSmallRounds(t *testing.T) {
	t.Parallel()
	withNode(t, func(t *testing.T, n *node) {
		n.enter("", limit.Read, 129)
		require.Equal(t, 64, n.round(0, time.Second)[""])
		require.Equal(t, 64, n.round(0, 0)[""], "the pause was one among many")
		require.Equal(t, 1, n.round(0, 5*time.Millisecond)[""])
		n.round(0, 0)
		n.enter("", limit.Read, 100)
		require.Len(t, n.in, 8, "the only request of the round before took long")
	})
}

// Important requests go first, and within a class the newest. The oldest requests still get some turns.
func TestImportantRequestsGoFirst(t *testing.T) {
	t.Parallel()
	withNode(t, func(t *testing.T, n *node) {
		n.enter("stranger", limit.Anonymous, 60)
		n.enter("reader", limit.Read, 20)
		n.enter("late reader", limit.Read, 10)
		n.enter("writer", limit.Write, 10)
		require.Equal(t, map[string]int{"writer": 10, "late reader": 10, "reader": 1, "stranger": 3}, n.round(40, 0))
	})
}

// While at most two rounds' worth of requests wait, the oldest goes first.
func TestShortQueueIsFIFO(t *testing.T) {
	t.Parallel()
	withNode(t, func(t *testing.T, n *node) {
		n.enter("first", limit.Read, 32)
		n.enter("second", limit.Read, 32)
		require.Equal(t, map[string]int{"first": 32}, n.round(32, 0))
	})
}

// Exactly the requests that have waited too long are rejected.
func TestExpiredWaitersAreRejected(t *testing.T) {
	t.Parallel()
	withNode(t, func(t *testing.T, n *node) {
		n.enter("late", limit.Read, 300)
		n.enter("late", limit.Anonymous, 100)
		<-time.After(1500 * time.Millisecond)
		n.enter("in time", limit.Anonymous, 10)
		<-time.After(time.Second)
		require.Equal(t, map[string]int{"in time": 10}, n.round(0, 0))
		require.Equal(t, int64(400), n.out.Load())
		require.Equal(t, uint64(400), n.State().Shed)
	})
}

// At shutdown, waiting requests are admitted without a round.
func TestWaitersAreAdmittedAtShutdown(t *testing.T) {
	t.Parallel()
	withNode(t, func(t *testing.T, n *node) {
		leaving := make(chan struct{})
		time.AfterFunc(time.Minute, func() { close(leaving) })
		require.True(t, n.WaitForAdmission(limit.Read, time.Now(), leaving))
	})
}

func BenchmarkNode(b *testing.B) {
	var n *limit.CPULimiter
	n = limit.NewCPULimiter(1, func() { n.AdmitNextBatch(0, time.Time{}) })
	b.ReportAllocs()
	for b.Loop() {
		n.TryAdmit()
	}
}
