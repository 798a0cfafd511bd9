package modules_test

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/testkit/testenv"
)

func TestReplicasStoreOverlappingBatches(t *testing.T) {
	testenv.Slow(t)
	s := nodeSetup{ledger: new(ledger), shared: true, database: postgrestest.Database(t)} // before Parallel, so that all tests share a server
	t.Parallel()
	// With this timeout PostgreSQL never breaks a deadlock, so storage cannot hide one by retrying.
	execute(t, "pgx", s.database, `DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET deadlock_timeout = 3600000', current_database()); END $$`)
	nodes := []*node{startInletNode(t, s), startInletNode(t, s), startInletNode(t, s)}
	const total, size = 1500, 500
	all := numberedMessages(total, total)
	for batch := range slices.Chunk(all, size) {
		var storing sync.WaitGroup
		errs := make([]error, len(nodes))
		for i, n := range nodes {
			sink, mine := n.sink(t), slices.Clone(batch)
			if i == 1 {
				slices.Reverse(mine)
			}
			storing.Go(func() { errs[i] = sink.Store(t.Context(), mine) })
		}
		storing.Wait()
		require.Equal(t, make([]error, len(nodes)), errs)
	}
	var stored, repeated int64
	for _, n := range nodes {
		stored, repeated = stored+n.state().Stored, repeated+n.state().Repeated
		require.Zero(t, n.countInLog("cannot store"))
	}
	require.Equal(t, [2]int64{total, 2 * total}, [2]int64{stored, repeated})
	nodes[0].awaitDeliveries(t)
	requireInOrder(t, s.ledger.booked.all(), total)
}

func TestOneReplicaReceives(t *testing.T) {
	testenv.Slow(t)
	s := nodeSetup{database: postgrestest.Database(t)}
	t.Parallel()
	first, second := startInletNode(t, s), startInletNode(t, s)
	require.Eventually(t, func() bool {
		if first.state().State == "standby" {
			first, second = second, first
		}
		return first.state().State == "receiving" && second.state().State == "standby"
	}, waitTimeout, pollInterval)
	require.Nil(t, second.source.sink.Load())
	first.host.PauseRelays()
	first.awaitState(t, "paused")
	second.awaitState(t, "receiving")
}

// Only one of the two replicas can be the leader, and each has an inlet that the other lacks.
func TestAReplicaReceivesForThoseThatLackTheInlet(t *testing.T) {
	testenv.Slow(t)
	s := nodeSetup{database: postgrestest.Database(t)}
	t.Parallel()
	first := startInletNode(t, s)
	first.awaitState(t, "receiving")
	s.change = func(p *kernel.Placement) { p.Inlets[0].Name = "shop" }
	startInletNode(t, s).awaitState(t, "receiving")
	require.Never(t, func() bool { return first.state().State != "receiving" }, 1200*time.Millisecond, pollInterval, "beyond its next heartbeat")
}

func TestStoreOutlastsTheDatabase(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	server := postgrestest.Start(t)
	link := postgrestest.StartLink(t, server.Database(t), 0)
	n := startInletNode(t, nodeSetup{shared: true, database: link.Address})
	all := numberedMessages(30, 3)

	var lost atomic.Bool
	link.CutIf(func(response []byte) bool { // the confirmation of ten deliveries
		return bytes.Contains(response, []byte("INSERT 0 10\x00")) && bytes.Contains(response, []byte("COMMIT")) && lost.CompareAndSwap(false, true)
	})
	n.store(t, all[:10]...)
	require.True(t, lost.Load())
	require.Equal(t, [4]int64{10, 0, 0, 0}, n.counts())
	link.CutIf(nil)
	n.awaitDeliveries(t)

	require.NoError(t, server.Kill())
	sink, stored := n.sink(t), make(chan error, 1)
	go func() { stored <- sink.Store(t.Context(), all) }()
	require.Contains(t, n.awaitState(t, "failing").Reason, "database")
	require.NoError(t, server.Run())
	require.NoError(t, <-stored)
	n.awaitState(t, "receiving")
	require.Equal(t, [4]int64{30, 10, 0, 0}, n.counts())
}

// BenchmarkStore measures messages from their arrival to their effect, in batches of 500.
func BenchmarkStore(b *testing.B) {
	for _, engine := range []string{"file", "postgres"} {
		b.Run(engine, func(b *testing.B) {
			s := nodeSetup{shared: true}
			if engine == "postgres" {
				s.database = postgrestest.Start(b, "fsync=on").Database(b)
			}
			n := startInletNode(b, s)
			all := numberedMessages(b.N, 1000)
			sink := n.sink(b)
			b.ResetTimer()
			for batch := range slices.Chunk(all, 500) {
				require.NoError(b, sink.Store(b.Context(), batch))
			}
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "stored/s")
			require.Eventually(b, func() bool { return n.booked.len() == b.N }, waitTimeout, pollInterval)
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "handled/s")
		})
	}
}
