package sqlite_test

import (
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

// TestPowerCutLosesNothingThatWasSeen cuts the power under a busy store, and looks for each note that a witness has seen.
func TestPowerCutLosesNothingThatWasSeen(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for witness := range witnesses {
		t.Run(witness, func(t *testing.T) {
			d := newVolatileDisk(t)
			for range 4 {
				c := startChild(t, witness, d.dataDir())
				var seen []string
				for range 1 + rand.IntN(60) {
					require.True(t, c.lines.Scan())
					seen = append(seen, c.lines.Text())
				}
				seen = append(seen, c.kill(t)...)
				d.cutPower()
				d.requireNotes(seen)
			}
		})
	}
}

// A killed process leaves commits that it has not synced. The next process serves them, so they must survive a later power cut.
func TestPowerCutAfterARestart(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	d := newVolatileDisk(t)
	for range 4 {
		c := startChild(t, "response", d.dataDir())
		require.True(t, c.lines.Scan())
		c.kill(t)
		c = startChild(t, "newest", d.dataDir())
		require.True(t, c.lines.Scan())
		newest := c.lines.Text()
		c.kill(t)
		d.cutPower()
		d.requireNotes([]string{newest})
	}
}

// volatileDisk is an ext4 file system in an image file, which can lose all that was not synced. Only the goroutine that has created it and
// its child processes see the mount.
type volatileDisk struct {
	t           *testing.T
	image, root string
}

// newVolatileDisk skips the test if it cannot mount the disk, or fails it in CI.
func newVolatileDisk(t *testing.T) *volatileDisk {
	t.Helper()
	need := func(err error, output []byte) {
		t.Helper()
		if err != nil && os.Getenv("CI") != "true" {
			t.Skipf("an ext4 image cannot be mounted: %v %s", err, output)
		}
		require.NoError(t, err, "%s", output)
	}
	d := &volatileDisk{t: t, image: filepath.Join(t.TempDir(), "image"), root: t.TempDir()}
	runtime.LockOSThread() // for good, so that the thread and its namespace end with the test
	need(unix.Unshare(unix.CLONE_NEWNS), nil)
	need(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""), nil)
	output, err := exec.Command("/sbin/mkfs.ext4", "-q", "-b", "4096", d.image, "256M").CombinedOutput()
	need(err, output)
	output, err = d.mount()
	need(err, output)
	t.Cleanup(d.unmount)
	return d
}

func (d *volatileDisk) dataDir() string { return filepath.Join(d.root, "data") }

// mount attaches a loop device, which the kernel frees at the unmount.
func (d *volatileDisk) mount() (output []byte, err error) {
	return exec.Command("mount", "-t", "ext4", "-o", "loop", d.image, d.root).CombinedOutput()
}

// cutPower drops all that was not synced, and mounts the disk again. No process may be using it.
func (d *volatileDisk) cutPower() {
	const loopMajor, ext4Shutdown, withoutLogFlush = 7, 0x8004587d, 2
	t := d.t
	t.Helper()
	root, err := unix.Open(d.root, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	require.NoError(t, err)
	var disk, parent unix.Stat_t
	require.NoError(t, unix.Fstat(root, &disk))
	require.NoError(t, unix.Stat(filepath.Dir(d.root), &parent))
	require.NotEqual(t, parent.Dev, disk.Dev, "the shutdown must hit no other file system")
	require.EqualValues(t, loopMajor, unix.Major(disk.Dev))
	require.NoError(t, unix.IoctlSetPointerInt(root, ext4Shutdown, withoutLogFlush))
	require.NoError(t, unix.Close(root))
	d.unmount()
	output, err := d.mount()
	require.NoError(t, err, "%s", output)
}

// unmount tries again while the disk is busy: a process that another test starts holds our open files between fork and exec.
func (d *volatileDisk) unmount() {
	d.t.Helper()
	err := unix.Unmount(d.root, 0)
	for errors.Is(err, unix.EBUSY) {
		runtime.Gosched()
		err = unix.Unmount(d.root, 0)
	}
	require.NoError(d.t, err)
}

// requireNotes opens a copy of the data dir, because the store's goroutines cannot see the mount.
func (d *volatileDisk) requireNotes(ids []string) {
	t := d.t
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(d.dataDir())))
	s := storagetest.OpenStore(t, storagetest.Params(dir))
	stored := s.All(t, t.Context())
	require.NoError(t, s.Close(t.Context()))
	for _, id := range ids {
		_, found := stored[id]
		require.True(t, found, "the note %s was seen, and is lost", id)
	}
}
