package continuous

import (
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/stretchr/testify/require"
	"github.com/superfly/ltx"

	"holon/cmd/internal/backup/continuous/target"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/db/moduledb"
	"holon/transport/runtime/testkit/testenv"
)

// TestEveryInstantRestores makes random writes during module restarts, node restarts and compaction. Each remaining instant must
// restore both modules to the same moment.
func TestEveryInstantRestores(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := newTestNode(t)
	n.start("order", "user")
	id := n.waitUntilCaughtUp()
	for step := range 24 {
		n.write()
		switch step % 8 {
		case 2:
			n.close("order")
			n.open("order")
		case 6:
			n.stop()
			n.start("order", "user")
		}
		n.write()
		n.write()
		require.Equal(t, id, n.waitUntilCaughtUp(), "the generation goes on")
	}
	n.eventually("merged rounds are deleted", func() bool {
		files := n.files(id, "user", 1)
		return len(n.files(id, "user", 2)) > 0 && len(files) > 0 && !strings.HasPrefix(filepath.Base(files[0]), ltx.TXID(2).String())
	})
	n.write()
	n.stop()
	n.requireAllWrites(id, "order", "user")
	require.NotContains(t, n.log.String(), "WARN")
	require.NotContains(t, n.files(id, "order", 0)[0], ltx.TXID(2).String())

	g, seen := n.generation(id), map[ltx.TXID]bool{}
	offered := func(module string, id ltx.TXID) bool { // the stop may have interrupted a deletion
		_, err := litestream.CalcRestorePlan(t.Context(), g.ModuleFolder(module).LitestreamClient(), id, time.Time{}, slog.New(slog.DiscardHandler))
		return err == nil
	}
	for _, level := range []int{litestream.SnapshotLevel, 2, 1, 0} {
		files, err := listLTXFiles(t.Context(), g.ModuleFolder("user").LitestreamClient(), level, 0, math.MaxInt64)
		require.NoError(t, err)
		for _, f := range files {
			require.Equal(t, level == litestream.SnapshotLevel, f.MinTXID == 1, "no level repeats the full copy")
			require.True(t, level < 2 || offered("order", f.MaxTXID) && offered("user", f.MaxTXID), "the top levels stay")
			if !seen[f.MaxTXID] && offered("order", f.MaxTXID) && offered("user", f.MaxTXID) {
				seen[f.MaxTXID] = true
				order, user := n.restore(g, "order", f.MaxTXID), n.restore(g, "user", f.MaxTXID)
				require.Contains(t, []int{user, user + 1}, order, "order is written first")
			}
		}
	}
	require.GreaterOrEqual(t, len(seen), 9)
}

func TestIdleNodeWritesNothing(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.start("order")
	n.waitUntilCaughtUp()
	written := n.metric("holon_backup_written_bytes_total")
	require.NoError(t, n.stores["order"].Check(t.Context()))
	require.Zero(t, n.metric("holon_backup_lag_seconds"))
	require.Never(t, func() bool { return n.metric("holon_backup_written_bytes_total") != written }, 50*time.Millisecond, 5*time.Millisecond)
}

// TestFailingTarget makes one module's uploads fail. Writes must still succeed, the lag must count from the first of them, and no
// further round may be uploaded.
func TestFailingTarget(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.configure = func(w *Writer) {
		w.shared.limits.compactionLevels[0].roundsPerFile, w.shared.limits.checkInterval = 1000, time.Hour
	}
	n.start("order", "user")
	id := n.waitUntilCaughtUp()
	unblock := n.blockWrites(string(id), "user", "ltx", "0")
	require.NoError(t, n.change("user", 1, nil))
	committed := time.Now()
	n.eventually("it fails twice", func() bool {
		age := time.Since(committed).Seconds()
		require.GreaterOrEqual(t, n.metric("holon_backup_lag_seconds"), age)
		return n.metric("holon_backup_errors_total") >= 2
	})
	n.write()
	n.close("order")
	n.open("order")
	n.write()
	require.Contains(t, n.w.Status().Fault, "user")
	require.Len(t, n.files(id, "order", 0), 1, "no module is two rounds ahead")
	unblock()
	require.Equal(t, id, n.waitUntilCaughtUp())
	n.requireAllWrites(id, "order", "user")
	require.Equal(t, 1, strings.Count(n.log.String(), "backup fails"))
	require.Equal(t, 1, strings.Count(n.log.String(), "works again"))
}

func TestHangingTargetBlocksNothing(t *testing.T) {
	t.Parallel()
	requested := make(chan struct{}, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case requested <- struct{}{}:
		default:
		}
		<-r.Context().Done()
	}))
	defer server.Close()
	n := newTestNode(t)
	n.configure = func(w *Writer) {
		var err error
		s3 := loader.BackupS3{Endpoint: server.URL, Region: "test", AccessKey: "key", SecretKey: "secret"}
		w.shared.Target, err = target.Open("s3://bucket/holon", loader.Backup{S3: s3}, nil, nil)
		require.NoError(t, err)
	}
	n.start("order", "user")
	<-requested
	n.write()
	n.close("user")
	n.w.RecordMove("user", "b")
	require.Equal(t, []string{"order"}, n.w.Status().UnsavedModules)
	require.True(t, math.IsInf(n.metric("holon_backup_lag_seconds"), 1))
	n.close("order")
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	n.w.Stop(ctx)
	require.Contains(t, n.log.String(), "lacks the last changes")
}

func TestReplacedNodeWritesNothing(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.start("order")
	id := n.waitUntilCaughtUp()
	n.replaced.Store(true)
	n.write()
	n.stop()
	require.Empty(t, n.files(id, "order", 0))
	require.Len(t, n.folders(), 1)
}

func TestLargeRoundIsSpooledOnDisk(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	n := newTestNode(t)
	n.start("order")
	id := n.waitUntilCaughtUp()
	noise := make([]byte, 2*maxBufferMemory+1)
	rand.Read(noise)
	_, err := moduledb.SQL(n.stores["order"]).ExecContext(t.Context(), "CREATE TABLE large AS SELECT $1 AS noise", noise)
	require.NoError(t, err)
	n.write()
	n.stop()
	n.requireAllWrites(id, "order")
	left, err := os.ReadDir(filepath.Join(n.dir, "tmp"))
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestSpoolKeepsMinFree(t *testing.T) {
	t.Parallel()
	s := uploadBuffer{dataDir: t.TempDir(), minFree: math.MaxInt64 / 2}
	_, err := s.Write(make([]byte, maxBufferMemory))
	require.NoError(t, err, "memory needs no disk space")
	require.NoError(t, s.failIfUsingNearlyFullDisk())
	_, err = io.WriteString(&s, "x")
	require.ErrorIs(t, err, errNoSpace)
}

func TestFolderOnTheDataDiskKeepsMinFree(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.configure = func(w *Writer) { w.shared.MinFree = math.MaxInt64 / 2 }
	n.start("order")
	n.eventually("it says why", func() bool { return strings.Contains(n.w.Status().Fault, "nearly full") })
	require.True(t, n.w.Status().SameDisk)
	require.Empty(t, n.folders())
}
