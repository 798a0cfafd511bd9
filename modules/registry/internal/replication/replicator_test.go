package replication_test

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/registry"
	"holon/transport/runtime/testkit/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestChangesReplicateWithinASecond covers new leases, heartbeats, changed registrations and drops, on any node.
func TestChangesReplicateWithinASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.endAll()
		for i, n := range w.all() {
			id := fmt.Sprint(i)
			w.put(n, id, 1)
			advanceTime(time.Second)
			for _, other := range w.all() {
				require.Contains(t, ids(other), id)
			}
		}
		b := w.all()[1]
		advanceTime(20 * time.Second)
		_, err := b.table.Heartbeat(anonymous, "shop", "0", "")
		require.NoError(t, err)
		advanceTime(time.Second)
		for _, n := range w.all() {
			require.Greater(t, n.table.All()[0].Left, 28*time.Second, n.Node)
		}
		w.put(b, "1", 2)
		require.True(t, drop(t, b.table, "shop", "2"))
		advanceTime(time.Second)
		w.requireAgreement()
		require.Equal(t, []string{"0", "1"}, ids(b))
		require.Equal(t, "2.0.0", known(b)[1].Registration.Version)
	})
}

// TestPartitionHeals checks that the writes and drops on either side of a partition reach the other side soon after it ends.
func TestPartitionHeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.endAll()
		a, c := w.all()[0], w.all()[2]
		for _, id := range []string{"stays", "leaves"} {
			_, err := a.table.Put(anonymous, "shop", id, registry.Registration{Address: "10.0.0.1:80", TTL: 300})
			require.NoError(t, err)
		}
		advanceTime(time.Second)
		w.requireAgreement()
		w.isolate("c", true)
		w.put(a, "here", 1)
		require.True(t, drop(t, a.table, "shop", "leaves"))
		for range 6 {
			w.put(a, "here", 1)
			w.put(c, "there", 1)
			advanceTime(10 * time.Second)
		}
		require.Equal(t, []string{"here", "stays"}, ids(a))
		require.Equal(t, []string{"leaves", "stays", "there"}, ids(c))
		require.True(t, a.spreader.States()[1].Behind)
		w.isolate("c", false)
		advanceTime(5 * time.Second)
		require.Equal(t, []string{"here", "stays", "there"}, ids(c))
		w.requireAgreement()
		require.False(t, a.spreader.States()[1].Behind)
	})
}

// TestConflictingWritesDuringPartition checks that a lease from one side of a partition survives on both, even if the other side has a
// lease of the same key that is about to expire when they reconnect.
func TestConflictingWritesDuringPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.endAll()
		a, b := w.all()[0], w.all()[1]
		advanceTime(time.Second)
		w.isolate("a", true)
		w.put(b, "1", 1)
		advanceTime(29 * time.Second)
		w.put(a, "1", 2) // For node a, this is the first write of the key.
		w.isolate("a", false)
		advanceTime(5 * time.Second)
		for _, n := range w.all() {
			require.Equal(t, []string{"1"}, ids(n), n.Node)
		}
		w.requireAgreement()
	})
}

// TestRestart checks that a node which restarts empty loads all leases, even if they need several pages.
func TestRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.endAll()
		a := w.all()[0]
		for i := range 700 {
			w.put(a, fmt.Sprint(i), 1)
		}
		advanceTime(time.Second)
		w.end("b", true)
		w.put(a, "later", 1)
		b := w.start("b", 0)
		require.Len(t, ids(b), 701, "before anybody has told it anything")
		advanceTime(time.Second)
		w.requireAgreement()
		w.put(b, "new", 1)
		advanceTime(time.Second)
		w.requireAgreement()
		require.LessOrEqual(t, w.most, 250)
	})
}

// TestLostRecordIsRequested checks that heartbeats of unknown leases make a node request their records, however many there are.
func TestLostRecordIsRequested(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		defer w.endAll()
		a, b := w.all()[0], w.all()[1]
		advanceTime(time.Second)
		for i := range 1000 {
			w.put(a, fmt.Sprint(i), 1)
		}
		a.table.TakeChanges() // The changes are lost.
		for i := range 1000 {
			_, err := a.table.Heartbeat(anonymous, "shop", fmt.Sprint(i), "")
			require.NoError(t, err)
		}
		advanceTime(time.Second)
		require.Len(t, ids(b), 1000)
		require.LessOrEqual(t, w.most, 250, "a call has a greatest size")
	})
}

// TestStopSendsPendingChanges checks that the last writes reach the other nodes, including one whose previous call failed. It also
// checks that no goroutine is left, because the bubble would not end.
func TestStopSendsPendingChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		a, b := w.all()[0], w.all()[1]
		advanceTime(time.Second)
		w.put(a, "1", 1)
		w.end("a", false)
		require.Equal(t, []string{"1"}, ids(b))

		a = w.start("a", 0)
		advanceTime(time.Second)
		w.setFaults(func(string, string, int) callFault { return callFault{lost: true} })
		require.True(t, drop(t, a.table, "shop", "1"))
		advanceTime(300 * time.Millisecond)
		w.setFaults(nil)
		w.end("a", false)
		require.Empty(t, ids(b))

		a = w.start("a", 0)
		w.isolate("b", true)
		w.put(a, "2", 1)
		began := time.Now()
		w.end("a", false)
		require.LessOrEqual(t, time.Since(began), 3*time.Second, "nobody waits for who is away")
		w.isolate("b", false)
		w.endAll()
	})
}

// TestALateHeartbeatCounts checks that a heartbeat which arrives while its record is queued is sent with that record.
func TestALateHeartbeatCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		defer w.endAll()
		a, b := w.all()[0], w.all()[1]
		advanceTime(1100 * time.Millisecond) // between two rounds
		w.setFaults(func(string, string, int) callFault { return callFault{slow: 2900 * time.Millisecond} })
		for i := range 600 { // three calls, which take their time
			w.put(a, fmt.Sprint("other", i), 1)
		}
		advanceTime(500 * time.Millisecond)
		w.put(a, "1", 1)
		advanceTime(8 * time.Second)
		w.put(a, "1", 1)
		advanceTime(4 * time.Second)
		left := func(n *node) time.Duration { return n.table.All()[0].Left }
		require.Contains(t, ids(b), "1")
		require.InDelta(t, left(a).Seconds(), left(b).Seconds(), 3, "what it took on its way, and not the 8 s before")
		w.setFaults(nil)
	})
}

// TestAPeerThatIsAwayCostsNoMemory checks that no changes are queued for an unreachable peer.
func TestAPeerThatIsAwayCostsNoMemory(t *testing.T) {
	testenv.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		defer w.endAll()
		a, b := w.all()[0], w.all()[1]
		w.isolate("b", true)
		heap := func() uint64 {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			return m.HeapAlloc
		}
		churn := func(from, to int) {
			for i := from; i < to; i++ {
				id := fmt.Sprint(i)
				w.put(a, id, 1)
				if i%200 == 0 {
					advanceTime(2 * time.Second) // most leases end while it is away
				}
			}
		}
		churn(0, 12_000)
		before := heap()
		churn(12_000, 42_000)
		require.Less(t, int64(heap())-int64(before), int64(4<<20))
		calls := w.callCount()
		advanceTime(time.Minute)
		require.Less(t, w.callCount()-calls, 70, "nor many calls")
		w.isolate("b", false)
		w.put(a, "last", 1)
		advanceTime(5 * time.Second)
		require.Contains(t, ids(b), "last")
		w.requireAgreement()
	})
}

// TestAPeerThatLeaves checks that nothing is sent to a peer that has left, and that a returning peer gets the whole table.
func TestAPeerThatLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		defer w.endAll()
		a := w.all()[0]
		advanceTime(time.Second)
		w.end("b", false)
		advanceTime(time.Second)
		calls := w.callCount()
		w.put(a, "1", 1)
		advanceTime(10 * time.Second)
		require.Equal(t, calls, w.callCount())
		require.Empty(t, a.spreader.States())
		w.setFaults(func(string, string, int) callFault { return callFault{lost: true} }) // Loading at startup fails.
		b := w.start("b", 0)
		w.setFaults(nil)
		require.Empty(t, ids(b))
		advanceTime(3 * time.Second)
		require.Equal(t, []string{"1"}, ids(b))
		_, loaded, retry := a.spreader.Load(cancelled())
		require.False(t, loaded, "a call that nobody waits for")
		require.True(t, retry)
	})
}

func cancelled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
