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
	"holon/modules/modulestest/testenv"
	"holon/transport/status"
	"holon/transport/trust"
	"holon/transport/wake"
)

func TestMoveThereAndBack(t *testing.T) {
	inWorld(t, true, func(t *testing.T, w *world) {
		a := w.node("a")
		w.write(800)
		plan, err := w.expect("a", "b", true)
		require.NoError(t, err)
		require.Equal(t, admin.MoveCopy, plan.Kind)
		require.InEpsilon(t, 800*4096, plan.Bytes, 0.1)
		require.Positive(t, plan.PauseMS)
		require.Zero(t, series(a.p.Journal))
		w.settled("a")

		m := w.move("a", "b")
		require.Equal(t, steps, w.steps)
		require.Equal(t, "b", m.Home)
		require.GreaterOrEqual(t, m.CopiedBytes, plan.Bytes)
		require.FileExists(t, m.KeptFile)
		for _, l := range w.sent {
			require.LessOrEqual(t, len(l.Data), batchSize)
		}
		require.Equal(t, 2, series(a.p.Journal))
		w.settled("b")

		w.move("b", "a")
		w.settled("a")
		require.NoFileExists(t, m.KeptFile)
	})
}

func TestOneDataDirCopiesNothing(t *testing.T) {
	inWorld(t, true, func(t *testing.T, w *world) {
		dir := w.node("a").dir
		f, err := datadir.LockNamedNodeDir(dir, "a")
		require.NoError(t, err)
		defer func() { require.NoError(t, f.Release()) }()
		w.boot("c", dir)
		w.at("c:whole", func() { w.setCut(true) })
		require.Equal(t, admin.MoveFailed, w.move("a", "c").Step)
		w.setCut(false)
		w.settled("a")

		m := w.move("a", "c")
		require.Equal(t, admin.MoveLock, m.Kind)
		require.Zero(t, m.CopiedBytes)
		w.settled("c")
	})
}

func TestThePlanRefusesAndWarns(t *testing.T) {
	inWorld(t, true, func(t *testing.T, w *world) {
		a, b := w.node("a"), w.node("b")
		refused := func(text string) {
			t.Helper()
			_, err := w.expect("a", "b", false)
			require.ErrorContains(t, err, text)
			require.NotEqual(t, status.Internal, status.CodeOf(err))
			require.False(t, b.prepared)
		}
		b.p.MinFree = math.MaxInt64
		refused("on node b, the disk is too full")
		b.p.MinFree, b.migrations = 0, 0
		refused("knows the migrations of order up to 0")
		b.migrations, w.files = 2, false
		refused("node a has a file and node b has no storage")
		w.files = true
		require.NoError(t, os.WriteFile(filepath.Join(b.dir, "order.db"), nil, 0o600))
		refused("node b has data of order already")
		require.NoError(t, os.Remove(filepath.Join(b.dir, "order.db")))
		release, err := a.p.Reserve(module, "restarting")
		require.NoError(t, err)
		refused("node a is restarting module order")
		release()

		a.settings, b.settings = map[string]string{"order.x": "1", "order.y": "1"}, map[string]string{"order.x": "1", "outlets.z.topics": "t"}
		plan, err := w.expect("a", "b", false)
		require.NoError(t, err)
		require.Contains(t, strings.Join(plan.Warnings, " "), "(order from 1 to 2), and runs them while calls wait")
		require.Contains(t, strings.Join(plan.Warnings, " "), "will count: order.y, outlets.z.topics.")
		w.settled("a") // nobody has told the source
	})
}

func TestOnlyTheSourceMaySend(t *testing.T) {
	inWorld(t, true, func(t *testing.T, w *world) {
		plan, err := w.expect("a", "b", false)
		require.NoError(t, err)
		good := admin.MoveMessage{ID: plan.ID, Module: module, Kind: admin.MessagePages, Seq: 1, PageSize: 512, PageCount: 1, PageNumbers: []uint32{1}, Data: make([]byte, 512)}
		send := func(peer *trust.Peer, change func(*admin.MoveMessage)) status.Code {
			m := good
			change(&m)
			_, err := w.node("b").target.Receive(t.Context(), peer, m)
			return status.CodeOf(err)
		}
		same := func(*admin.MoveMessage) {}
		require.Equal(t, status.PermissionDenied, send(peerOf("c"), same))
		require.Equal(t, status.PermissionDenied, send(peerOf("c"), func(m *admin.MoveMessage) { m.Kind = admin.MessageCancel }))
		require.Equal(t, status.PermissionDenied, send(&trust.Peer{Subject: trust.Subject{Node: "a"}}, same))
		require.Equal(t, status.NotFound, send(peerOf("a"), func(m *admin.MoveMessage) { m.ID = "other" }))
		require.Equal(t, status.NotFound, send(peerOf("a"), func(m *admin.MoveMessage) { m.Kind = admin.MessageHandOver }))
		require.Equal(t, status.Malformed, send(peerOf("a"), func(m *admin.MoveMessage) { m.PageNumbers = []uint32{2} }))
		w.settled("a")
	})
}

func TestAFullDiskChangesNothing(t *testing.T) {
	testenv.SkipIfShort(t)
	inWorld(t, true, func(t *testing.T, w *world) {
		b := w.node("b")
		w.at("b:expect", func() { b.p.MinFree = math.MaxInt64 })
		m := w.move("a", "b")
		require.Contains(t, m.Error, "on node b, the disk is too full")
		require.Contains(t, m.Hint, "free some space")
		b.p.MinFree = 0
		w.settled("a")

		// No record can be written where a folder has the name of its next version.
		block := func(n *node) (unblock func()) {
			path := filepath.Join(n.dir, "moves.json.new")
			require.NoError(t, os.MkdirAll(filepath.Join(path, "x"), 0o700))
			return func() { require.NoError(t, os.RemoveAll(path)) }
		}
		for _, n := range w.all() {
			unblock := block(n)
			require.Contains(t, w.move("a", "b").Error, "on node "+n.name+": record the move")
			unblock()
			w.settled("a")
		}
		var unblock func()
		w.at("b:taking", func() { unblock = block(b) })
		require.Contains(t, w.move("a", "b").Error, "node b cannot take order")
		w.setCut(true)
		_, err := adopt(b, admin.MoveRequest{Force: true})
		require.ErrorContains(t, err, "has not ended")
		w.setCut(false)
		unblock()
		w.settled("b")
	})
}

// TestFailedSyncProbeDoesNotStopAMove makes the probe for the expected pause fail on both nodes, as it does on a full disk.
func TestFailedSyncProbeDoesNotStopAMove(t *testing.T) {
	inWorld(t, true, func(t *testing.T, w *world) {
		a, b := w.node("a"), w.node("b")
		notAFolder := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(notAFolder, nil, 0o600))
		b.p.Node.DataDir = notAFolder
		// The source needs its data dir for the checks, which come before its call to the target. The probe follows that call.
		query := a.p.Peers.Query
		a.p.Peers.Query = func(ctx context.Context, to string, q admin.MoveQuery) (admin.MoveQueryReply, error) {
			a.p.Node.DataDir = notAFolder
			return query(ctx, to, q)
		}
		plan, err := w.expect("a", "b", false)
		require.NoError(t, err)
		require.Positive(t, plan.PauseMS)

		a.p.Node.DataDir = a.dir
		_, err = a.source.Begin(t.Context(), plan)
		require.NoError(t, err)
		w.settled("b")
	})
}

func TestTheHoldWaitsForCallsAndBackups(t *testing.T) {
	testenv.SkipIfShort(t)
	inWorld(t, true, func(t *testing.T, w *world) {
		a := w.node("a")
		a.busy = holdAttempts
		require.Contains(t, w.move("a", "b").Error, "calls have not ended (tried 3 times)")
		w.settled("a")

		a.with(func() { a.busy = holdAttempts - 1 })
		a.backups.RLock()
		w.at("a:waiting", a.backups.RUnlock)
		w.at("a:held", func() { require.False(t, a.backups.TryRLock()) })
		require.Equal(t, admin.MoveDone, w.move("a", "b").Step)
		require.True(t, w.logged("a:waiting"))
		w.settled("b")
	})
}

func TestACopyThatFallsBehindEnds(t *testing.T) {
	testenv.SkipIfShort(t)
	inWorld(t, true, func(t *testing.T, w *world) {
		w.node("a").p.Limits.Converge = DefaultLimits.Call
		w.setFate(func(admin.MoveMessage) fate {
			w.write(300)
			_ = wake.Sleep(t.Context(), DefaultLimits.Call/2)
			return delivered
		})
		require.Contains(t, w.move("a", "b").Error, "changes faster than it can be copied")
		w.settled("a")
	})
}

func TestAModuleThatDoesNotStartMovesBack(t *testing.T) {
	testenv.SkipIfShort(t)
	inWorld(t, true, func(t *testing.T, w *world) {
		w.write(300)
		w.node("b").startFails = errors.New("no luck")
		m := w.move("a", "b")
		require.Equal(t, admin.MoveFailed, m.Step)
		require.Equal(t, "b", m.Home)
		require.Contains(t, m.Error, "no luck")
		require.Contains(t, m.Hint, "holon move order --to a")
		require.Equal(t, admin.MoveDone, w.move("b", "a").Step)
		w.settled("a")
	})
}

func TestWithoutFilesAFailedStartChangesNothing(t *testing.T) {
	inWorld(t, false, func(t *testing.T, w *world) {
		b := w.node("b")
		b.startFails = errors.New("no luck")
		require.Contains(t, w.move("a", "b").Error, "node b could not start order: no luck")
		w.settled("a")

		w.node("a").stop()
		_, err := adopt(b, admin.MoveRequest{})
		require.ErrorContains(t, err, "no luck")
		b.startFails = nil
		plan, err := adopt(b, admin.MoveRequest{})
		require.NoError(t, err)
		require.Equal(t, admin.MoveStart, plan.Kind)
		b.stop()
		w.boot("b", b.dir)
		w.settled("b")
	})
}

func adopt(n *node, o admin.MoveRequest) (admin.MovePlan, error) {
	o.Module, o.To = module, n.name
	return Adopt(n.w.t.Context(), n.source, n.target, o)
}

func TestForceWhenTheOtherNodeIsGone(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	for step, left := range map[string]string{"a:given": "b", "b:taking": "a"} {
		t.Run(step, func(t *testing.T) {
			inWorld(t, true, func(t *testing.T, w *world) {
				n := w.node(left)
				_, err := adopt(w.node("b"), admin.MoveRequest{Force: true})
				require.ErrorContains(t, err, "node a has module order")
				w.crash(step)
				w.move("a", "b")

				_, err = adopt(n, admin.MoveRequest{})
				require.Contains(t, hintOf(err), "--force")
				plan, err := adopt(n, admin.MoveRequest{Force: true, DryRun: true})
				require.NoError(t, err)
				require.Contains(t, plan.Warnings[0], "as a new store")
				require.Len(t, n.p.Journal.Unfinished(), 1)
				_, err = adopt(n, admin.MoveRequest{Force: true})
				require.NoError(t, err)
				w.settled(left)
			})
		})
	}
}

func TestANodeThatReturnsAfterAForceGivesWay(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	for step, left := range map[string]string{"a:given": "b", "b:taking": "a"} {
		t.Run(step, func(t *testing.T) {
			inWorld(t, true, func(t *testing.T, w *world) {
				restart := w.crash(step)
				w.move("a", "b")
				_, err := adopt(w.node(left), admin.MoveRequest{Force: true})
				require.NoError(t, err)
				restart()
				w.settled(left)
				require.FileExists(t, filepath.Join(w.node(step[:1]).dir, "moved", "order.db"))
			})
		})
	}
}

func series(c prometheus.Collector) int {
	all := make(chan prometheus.Metric, 10)
	c.Collect(all)
	return len(all)
}
