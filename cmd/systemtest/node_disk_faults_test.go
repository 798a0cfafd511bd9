//go:build linux

package systemtest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// TestFullDisk checks that a node on a low or full disk refuses writes with a clear error, serves reads, and recovers by itself.
func TestFullDisk(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	t.Run("low", checkLowDisk)
	t.Run("full", checkFullDisk)
	t.Run("of the subscriber", checkSubscriberDiskFull)
	t.Run("at the start", checkStartOnFullDisk)
}

// checkStartOnFullDisk checks that a starting node waits for free space.
func checkStartOnFullDisk(t *testing.T) {
	t.Parallel()
	dir, s := smallDisk(t), openSocket(t)
	fill := diskFiller{t, dir}
	fill.fillUntil(0)
	waiting := func() *process {
		p := launchWith(t, dir, s.passAs("http"), "--data-min-free", "0")
		p.AwaitOutput("the disk is full, so the node cannot start")
		return p
	}
	node := waiting()
	node.Stop()
	node = waiting()
	fill.remove()
	node.AwaitStarted()
	require.Equal(t, s.URL, node.URL, "what it was handed over is not lost by a start that failed")
}

const diskSize = 64 << 20

// smallDisk mounts a tmpfs until the test ends, and returns its path.
func smallDisk(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	err := syscall.Mount("holon-test", dir, "tmpfs", 0, fmt.Sprintf("size=%d,mode=0700", diskSize))
	if errors.Is(err, syscall.EPERM) && os.Getenv("CI") != "true" {
		t.Skip("this user may not mount the small disk that the test fills")
	}
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	return dir
}

// diskFiller uses up the space of a disk with one file.
type diskFiller struct {
	t   *testing.T
	dir string
}

func (f diskFiller) path() string { return filepath.Join(f.dir, "filler") }

// fillUntil grows the file until only left bytes are free. With 0 it takes the very last page.
func (f diskFiller) fillUntil(left int64) {
	f.t.Helper()
	file, err := os.OpenFile(f.path(), os.O_CREATE|os.O_WRONLY, 0o600)
	require.NoError(f.t, err)
	defer file.Close()
	info, err := file.Stat()
	require.NoError(f.t, err)
	size := info.Size()
	for step := int64(1 << 20); step >= 4096; {
		var s syscall.Statfs_t
		require.NoError(f.t, syscall.Statfs(f.dir, &s))
		if int64(s.Bavail)*s.Bsize-step < left {
			step /= 2
			continue
		}
		err := syscall.Fallocate(int(file.Fd()), 0, size, step)
		if errors.Is(err, syscall.ENOSPC) { // the node took the space first
			step /= 2
			continue
		}
		require.NoError(f.t, err)
		size += step
	}
}

func (f diskFiller) remove() {
	f.t.Helper()
	require.NoError(f.t, os.Remove(f.path()))
}

var diskLoad = loadOptions{perSecond: 200}

// requireReads requires that reading and signing in still work.
func requireReads(t *testing.T, load *orderLoad) {
	t.Helper()
	account := load.accounts[0]
	for _, path := range []string{"/orders", account.lastOrderPath(), "/users/" + account.id} {
		load.customer().expect(200, "GET", path, "")
	}
	load.customer().signIn(account.email)
}

func checkLowDisk(t *testing.T) {
	t.Parallel()
	dir := smallDisk(t)
	node := start(t, dir, "--data-min-free", "16MiB")
	load := startLoad(t, diskLoad, node.URL)
	load.awaitOrders(50)

	fill := diskFiller{t, dir}
	fill.fillUntil(12 << 20)
	load.awaitStatus(507, 50)
	refusal := load.customer().expect(507, "POST", "/orders", oneBookOrder)
	require.NotEmpty(t, refusal.header.Get("Retry-After"))
	require.Contains(t, string(refusal.body), `"storage_full"`)
	require.Contains(t, string(refusal.body), "data.min_free")
	requireReads(t, load)
	health := load.customer().expect(200, "GET", "/health", "")
	require.Contains(t, string(health.body), `"degraded"`)
	require.Contains(t, string(health.body), `"unwell"`)
	node.AwaitEventsDelivered() // the remaining space is enough to deliver earlier events
	node.AwaitOutput("the disk is low")
	admin := &apiClient{t: t, url: "http://" + node.Admin}
	admin.expect(200, "GET", "/readyz", "")
	require.Contains(t, string(admin.expect(200, "GET", "/metrics", "").body), `holon_disk_low{module="order"} 1`)

	fill.remove()
	load.awaitOrders(50)
	load.stop()
	require.Eventually(t, func() bool {
		return node.CountInOutput("the disk has space again") == node.CountInOutput("the disk is low")
	}, time.Minute,
		10*time.Millisecond, "each module says so by itself")
	require.LessOrEqual(t, node.CountInOutput("the disk is low"), 3, "once a module")
	load.requireExact(node)
	load.requireNoFailures(0, 503, 507)
}

func checkFullDisk(t *testing.T) {
	t.Parallel()
	dir := smallDisk(t)
	addr := nodetest.ReserveAddr(t)
	node := start(t, dir, "--data-min-free", "0", "--http-addr", addr)
	load := startLoad(t, diskLoad, node.URL)
	fill := diskFiller{t, dir}
	for range 2 {
		load.awaitOrders(50)
		fill.fillUntil(0)
		load.awaitStatus(507, 100)
		requireReads(t, load)
		fill.remove()
	}
	load.awaitOrders(50)
	require.Less(t, node.CountInOutput("\n"), 100, "an operator can read it: %s", node)

	fill.fillUntil(0)
	load.awaitStatus(507, 100)
	node.Kill() // the restart on a full disk may succeed, if all files exist
	node = launch(t, dir, "--data-min-free", "0", "--http-addr", addr)
	fill.remove()
	node.AwaitStarted()
	load.awaitOrders(50)
	load.requireExact(node)
	load.requireNoFailures(0, 503, 507)
}

// checkSubscriberDiskFull fills only the disk of user. Orders must succeed, and their events wait.
func checkSubscriberDiskFull(t *testing.T) {
	t.Parallel()
	dir, own := smallDisk(t), smallDisk(t)
	require.NoError(t, os.Symlink(filepath.Join(own, "user.db"), filepath.Join(dir, "user.db")))
	node := start(t, dir, "--data-min-free", "0")
	load := startLoad(t, diskLoad, node.URL)
	load.awaitOrders(50)
	fill := diskFiller{t, own}
	fill.fillUntil(0)
	node.awaitMetric(`holon_event_line_resting{module="order",subscriber="user.orders"} 1`)
	load.awaitOrders(50)
	load.stop()
	requireReads(t, load)

	load.requireNoFailures(0, 503)
	fill.remove()
	node.awaitMetric(`holon_event_line_resting{module="order",subscriber="user.orders"} 0`)
	load.requireExact(node)
	outages := node.CountInOutput("a subscriber accepts no events")
	require.LessOrEqual(t, outages, 1, "once a minute at most: %s", node)
	require.Equal(t, outages, node.AwaitOutputCount("a subscriber accepts events again", outages))
}

// awaitMetric waits until /metrics has a line.
func (p *process) awaitMetric(line string) {
	p.t.Helper()
	admin := &apiClient{t: p.t, url: "http://" + p.Admin}
	require.Eventually(p.t, func() bool {
		return strings.Contains(string(admin.expect(200, "GET", "/metrics", "").body), line)
	}, time.Minute, 10*time.Millisecond, "never %s", line)
}

// TestDataDirOfAnotherUser checks that a node explains how to fix a data dir that its user may not write. The node runs as the user of
// the image.
func TestDataDirOfAnotherUser(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can run a program as another user")
	}
	dir, err := os.MkdirTemp("", "holon-denied") // other users may enter it, unlike t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	require.NoError(t, os.Chmod(dir, 0o755))
	program, err := os.ReadFile(binary)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(dir+"/holon", program, 0o755))
	folder := func(name string, mode os.FileMode, owner int) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.Mkdir(path, 0o755))
		require.NoError(t, os.Chmod(path, mode))
		require.NoError(t, os.Chown(path, owner, owner))
		return path
	}
	made, half, locked, hidden := folder("made", 0o755, 0), folder("half", 0o755, 65532), folder("locked", 0o555, 65532), folder("hidden", 0o700, 0)
	_ = folder("half/nodes", 0o755, 0)
	once := folder("once", 0o755, 0) // root runs a node there, and then gives away all files but one
	root := start(t, once, "-m", "user")
	root.Stop()
	require.NoError(t, filepath.WalkDir(once, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Chown(path, 65532, 65532))
	}))
	require.NoError(t, os.Chown(once+"/user.db", 0, 0))
	for _, row := range []struct{ data, inTheWay, next string }{
		{made, made + " belongs to user 0 with mode -rwxr-xr-x", "chown -R 65532:65532 " + made + " "},
		{made + "/new", made + " belongs to user 0", "mkdir -p " + made + "/new && chown 65532:65532 " + made + "/new "},
		{half, half + "/nodes belongs to user 0", "chown -R 65532:65532 " + half + " "},
		{locked, locked + " belongs to user 65532 with mode -r-xr-xr-x", "chmod -R u+rwX " + locked + " "},
		{once, once + "/user.db belongs to user 0 with mode -rw-------", "chown -R 65532:65532 " + once + " "},
		{hidden + "/new", hidden + " belongs to user 0", "use another --data-dir, in a folder that this user may enter"},
	} {
		c := exec.CommandContext(t.Context(), dir+"/holon", "run", "--config", "none", "--data-dir", row.data)
		c.Env, c.Dir = nodetest.CleanEnv(), dir
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65532, Gid: 65532}}
		out, _ := c.CombinedOutput()
		require.Equal(t, exit.Config, c.ProcessState.ExitCode(), "%s", out)
		require.Contains(t, string(out), "This program runs as user 65532, and "+row.inTheWay)
		require.Contains(t, string(out), "→ "+row.next)
	}
}
