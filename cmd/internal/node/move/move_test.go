package move

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

func TestMoveThereAndBack(t *testing.T) {
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		a := tc.node("a")
		tc.write(800)
		plan, err := tc.expect("a", "b", true)
		require.NoError(t, err)
		require.Equal(t, admin.MoveCopy, plan.Kind)
		require.InEpsilon(t, 800*4096, plan.Bytes, 0.1)
		require.Positive(t, plan.PauseMS)
		require.Zero(t, countSeries(a.params.Tracker))
		tc.requireOnlyHome("a")

		m := tc.move("a", "b")
		require.Equal(t, moveSteps, tc.steps)
		require.Equal(t, "b", m.Home)
		require.GreaterOrEqual(t, m.CopiedBytes, plan.Bytes)
		require.FileExists(t, m.KeptFile)
		for _, l := range tc.sent {
			require.LessOrEqual(t, len(l.Data), batchBytes)
		}
		require.Equal(t, 2, countSeries(a.params.Tracker))
		tc.requireOnlyHome("b")

		tc.move("b", "a")
		tc.requireOnlyHome("a")
		require.NoFileExists(t, m.KeptFile)
	})
}

func TestOneDataDirCopiesNothing(t *testing.T) {
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		dir := tc.node("a").dir
		f, err := datadir.LockNamedNodeDir(dir, "a")
		require.NoError(t, err)
		defer func() { require.NoError(t, f.Release()) }()
		tc.boot("c", dir)
		tc.onStep("c:whole", func() { tc.setNetworkCut(true) })
		require.Equal(t, admin.MoveFailed, tc.move("a", "c").Step)
		tc.setNetworkCut(false)
		tc.requireOnlyHome("a")

		m := tc.move("a", "c")
		require.Equal(t, admin.MoveLock, m.Kind)
		require.Zero(t, m.CopiedBytes)
		tc.requireOnlyHome("c")
	})
}

func TestThePlanRefusesAndWarns(t *testing.T) {
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		a, b := tc.node("a"), tc.node("b")
		refused := func(text string) {
			t.Helper()
			_, err := tc.expect("a", "b", false)
			require.ErrorContains(t, err, text)
			require.NotEqual(t, status.Internal, status.CodeOf(err))
			require.False(t, b.prepared)
		}
		b.params.MinFreeBytes = math.MaxInt64
		refused("on node b, the disk is too full")
		b.params.MinFreeBytes, b.migrations = 0, 0
		refused("knows the migrations of order up to 0")
		b.migrations, tc.hasFiles = 2, false
		refused("node a has a file and node b has no storage")
		tc.hasFiles = true
		require.NoError(t, os.WriteFile(filepath.Join(b.dir, "order.db"), nil, 0o600))
		refused("node b has data of order already")
		require.NoError(t, os.Remove(filepath.Join(b.dir, "order.db")))
		release, err := a.params.ReserveModule(module, "restarting")
		require.NoError(t, err)
		refused("node a is restarting module order")
		release()

		a.settings = map[string]string{"order.fee": "250", "order.tax": "7"}
		b.settings = map[string]string{"order.fee": "0", "order.tax": "7"}
		a.params.NodeSettings = map[string]string{"backup.to": "/backups"}
		refused("order.fee has another value on node b; node b has no backup.to")
		tc.accepted = admin.AcceptedLosses{"backup.to"}
		_, err = tc.expect("a", "b", false)
		require.Regexp(t, "--accept order.fee,backup.to$", errorHint(err))
		tc.accepted = append(tc.accepted, "order.fee")
		plan, err := tc.expect("a", "b", false)
		require.NoError(t, err)
		require.Contains(t, strings.Join(plan.Warnings, " "), "(order from 1 to 2), and runs them while calls wait")
		require.Contains(t, strings.Join(plan.Warnings, " "), "Accepted: order.fee has another value")
		tc.requireOnlyHome("a") // the source was never told to begin
	})
}

func TestOnlyTheSourceMaySend(t *testing.T) {
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		plan, err := tc.expect("a", "b", false)
		require.NoError(t, err)
		good := admin.MoveMessage{ID: plan.ID, Module: module, Kind: admin.MessagePages, Seq: 1, PageSize: 512, PageCount: 1, PageNumbers: []uint32{1}, Data: make([]byte, 512)}
		send := func(peer *trust.Peer, change func(*admin.MoveMessage)) status.Code {
			m := good
			change(&m)
			_, err := tc.node("b").target.ReceiveMessage(t.Context(), peer, m)
			return status.CodeOf(err)
		}
		same := func(*admin.MoveMessage) {}
		require.Equal(t, status.PermissionDenied, send(peerOf("c"), same))
		require.Equal(t, status.PermissionDenied, send(peerOf("c"), func(m *admin.MoveMessage) { m.Kind = admin.MessageCancel }))
		require.Equal(t, status.PermissionDenied, send(&trust.Peer{Subject: trust.Subject{Node: "a"}}, same))
		require.Equal(t, status.NotFound, send(peerOf("a"), func(m *admin.MoveMessage) { m.ID = "other" }))
		require.Equal(t, status.NotFound, send(peerOf("a"), func(m *admin.MoveMessage) { m.Kind = admin.MessageHandOver }))
		require.Equal(t, status.Malformed, send(peerOf("a"), func(m *admin.MoveMessage) { m.PageNumbers = []uint32{2} }))
		tc.requireOnlyHome("a")
	})
}

func TestAFullDiskChangesNothing(t *testing.T) {
	testenv.Slow(t)
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		b := tc.node("b")
		tc.onStep("b:expect", func() { b.params.MinFreeBytes = math.MaxInt64 })
		m := tc.move("a", "b")
		require.Contains(t, m.Error, "on node b, the disk is too full")
		require.Contains(t, m.Hint, "free some space")
		b.params.MinFreeBytes = 0
		tc.requireOnlyHome("a")

		// A folder in place of the journal's temporary file makes every write of a record fail.
		block := func(n *testNode) (unblock func()) {
			path := filepath.Join(n.dir, "moves.json.new")
			require.NoError(t, os.MkdirAll(filepath.Join(path, "x"), 0o700))
			return func() { require.NoError(t, os.RemoveAll(path)) }
		}
		for _, n := range tc.all() {
			unblock := block(n)
			require.Contains(t, tc.move("a", "b").Error, "on node "+n.name+": cannot record the move")
			unblock()
			tc.requireOnlyHome("a")
		}
		var unblock func()
		tc.onStep("b:taking", func() { unblock = block(b) })
		require.Contains(t, tc.move("a", "b").Error, "node b cannot take over order")
		tc.setNetworkCut(true)
		_, err := adopt(b, admin.MoveRequest{Force: true})
		require.ErrorContains(t, err, "has not ended")
		tc.setNetworkCut(false)
		unblock()
		tc.requireOnlyHome("b")
	})
}

// TestFailedSyncProbeStopsAMoveOnlyOnTheTarget makes the probe for the expected pause fail on each node, as it does on a full disk.
func TestFailedSyncProbeStopsAMoveOnlyOnTheTarget(t *testing.T) {
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		a, b := tc.node("a"), tc.node("b")
		notAFolder := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(notAFolder, nil, 0o600))
		b.params.Node.DataDir = notAFolder
		for _, dryRun := range []bool{true, false} {
			_, err := tc.expect("a", "b", dryRun)
			require.ErrorContains(t, err, "on node b: cannot write to the data dir")
		}
		b.params.Node.DataDir = b.dir

		// The source needs its data dir for the checks, which come before its call to the target. The probe follows that call.
		query := a.params.Peers.Query
		a.params.Peers.Query = func(ctx context.Context, to string, q admin.MoveOutcomeRequest) (admin.MoveOutcomeReply, error) {
			a.params.Node.DataDir = notAFolder
			return query(ctx, to, q)
		}
		plan, err := tc.expect("a", "b", false)
		require.NoError(t, err)
		require.Positive(t, plan.PauseMS)

		a.params.Node.DataDir = a.dir
		_, err = a.source.BeginMove(t.Context(), plan)
		require.NoError(t, err)
		tc.requireOnlyHome("b")
	})
}

func TestTheHoldWaitsForCallsAndBackups(t *testing.T) {
	testenv.Slow(t)
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		a := tc.node("a")
		a.failingHolds = maxHoldAttempts
		require.Contains(t, tc.move("a", "b").Error, "calls have not ended (tried 3 times)")
		tc.requireOnlyHome("a")

		a.withLock(func() { a.failingHolds = maxHoldAttempts - 1 })
		a.backups.RLock()
		tc.onStep("a:waiting", a.backups.RUnlock)
		tc.onStep("a:held", func() { require.False(t, a.backups.TryRLock()) })
		require.Equal(t, admin.MoveDone, tc.move("a", "b").Step)
		require.True(t, tc.logged("a:waiting"))
		tc.requireOnlyHome("b")
	})
}

func TestACopyThatFallsBehindEnds(t *testing.T) {
	testenv.Slow(t)
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		tc.node("a").params.Timing.CatchUpTimeout = DefaultTiming.CallTimeout
		tc.setDelivery(func(admin.MoveMessage) deliveryResult {
			tc.write(300)
			_ = wake.Sleep(t.Context(), DefaultTiming.CallTimeout/2)
			return delivered
		})
		require.Contains(t, tc.move("a", "b").Error, "changes faster than it can be copied")
		tc.requireOnlyHome("a")
	})
}

func TestAModuleThatDoesNotStartMovesBack(t *testing.T) {
	testenv.Slow(t)
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		tc.write(300)
		tc.node("b").startErr = errors.New("no luck")
		m := tc.move("a", "b")
		require.Equal(t, admin.MoveFailed, m.Step)
		require.Equal(t, "b", m.Home)
		require.Contains(t, m.Error, "no luck")
		require.Contains(t, m.Hint, "holon move order --to a")
		require.Equal(t, admin.MoveDone, tc.move("b", "a").Step)
		tc.requireOnlyHome("a")
	})
}

func TestWithoutFilesAFailedStartChangesNothing(t *testing.T) {
	withCluster(t, false, func(t *testing.T, tc *testCluster) {
		b := tc.node("b")
		b.startErr = errors.New("no luck")
		require.Contains(t, tc.move("a", "b").Error, "node b could not start order: no luck")
		tc.requireOnlyHome("a")

		tc.node("a").stop()
		_, err := adopt(b, admin.MoveRequest{})
		require.ErrorContains(t, err, "no luck")
		b.startErr = nil
		plan, err := adopt(b, admin.MoveRequest{})
		require.NoError(t, err)
		require.Equal(t, admin.MoveStart, plan.Kind)
		b.stop()
		tc.boot("b", b.dir)
		tc.requireOnlyHome("b")
	})
}

func adopt(n *testNode, o admin.MoveRequest) (admin.MovePlan, error) {
	o.Module, o.To = module, n.name
	return StartOrphanedModule(n.cluster.t.Context(), n.source, n.target, o)
}

func TestForceWhenTheOtherNodeIsGone(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for step, left := range map[string]string{"a:given": "b", "b:taking": "a"} {
		t.Run(step, func(t *testing.T) {
			withCluster(t, true, func(t *testing.T, tc *testCluster) {
				n := tc.node(left)
				_, err := adopt(tc.node("b"), admin.MoveRequest{Force: true})
				require.ErrorContains(t, err, "node a has module order")
				tc.crash(step)
				tc.move("a", "b")

				_, err = adopt(n, admin.MoveRequest{})
				require.Contains(t, errorHint(err), "--force")
				plan, err := adopt(n, admin.MoveRequest{Force: true, DryRun: true})
				require.NoError(t, err)
				require.Contains(t, plan.Warnings[0], "as a new store")
				require.Len(t, n.params.Tracker.Unfinished(), 1)
				_, err = adopt(n, admin.MoveRequest{Force: true})
				require.NoError(t, err)
				tc.requireOnlyHome(left)
			})
		})
	}
}

func TestNodeThatReturnsAfterAForceSetsItsCopyAside(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for step, left := range map[string]string{"a:given": "b", "b:taking": "a"} {
		t.Run(step, func(t *testing.T) {
			withCluster(t, true, func(t *testing.T, tc *testCluster) {
				restart := tc.crash(step)
				tc.move("a", "b")
				_, err := adopt(tc.node(left), admin.MoveRequest{Force: true})
				require.NoError(t, err)
				restart()
				tc.requireOnlyHome(left)
				require.FileExists(t, filepath.Join(tc.node(step[:1]).dir, "moved", "order.db"))
			})
		})
	}
}

func countSeries(c prometheus.Collector) int {
	all := make(chan prometheus.Metric, 10)
	c.Collect(all)
	return len(all)
}
