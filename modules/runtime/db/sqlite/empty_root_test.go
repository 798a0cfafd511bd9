package sqlite_test

import (
	"bufio"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/testkit/testenv"
)

// manyRows returns the number of rows for TestEmptyRoot. Even the smaller number is several times what SQLite sorts in memory.
func manyRows() int64 {
	if testenv.Proving() {
		return 1_000_000
	}
	return 200_000
}

// bareMemory is the memory in bytes that a node needs according to docs/limits.md.
const bareMemory = 64 << 20

// bareChildren are the jobs that a child process runs in an empty root, as a user who can write only to /data.
var bareChildren = map[string]func(ctx context.Context) error{
	"migrate": func(ctx context.Context) error {
		p := storagetest.Params("/data")
		p.Migrations = fstest.MapFS{
			"00001_notes.sql": storagetest.Schema["00001_notes.sql"],
			"00002_sorted.sql": storagetest.Migration(`CREATE INDEX notes_by_body ON notes (body, id);
				CREATE TABLE other (id TEXT PRIMARY KEY, body TEXT NOT NULL) STRICT;
				INSERT INTO other SELECT id, body FROM notes ORDER BY body DESC;`),
		}
		db, err := moduledb.New(p)
		if err == nil {
			err = db.Open(ctx)
		}
		if err == nil {
			err = db.Close(ctx)
		}
		return err
	},
	"restore": func(ctx context.Context) error {
		done, err := backup.Restore(ctx, backup.RestoreParams{From: "/backup", DataDir: "/data",
			Prepare: func(ctx context.Context, _ string, db sqlconn.DBTX) (map[string]int64, error) {
				return eventlog.PrepareRestoredLog(ctx, db, time.Now())
			},
		})
		if err == nil && done.Stores[0].Prepared["open"] != manyRows() {
			err = fmt.Errorf("restored %v", done.Stores)
		}
		return err
	},
}

// TestEmptyRoot migrates and restores up to a million rows under the conditions of the container image: no folder but the data dir, and
// only the memory of the smallest node.
func TestEmptyRoot(t *testing.T) {
	testenv.Deep(t)
	t.Run("migrate", func(t *testing.T) {
		root := dirOnDisk(t)
		s := storagetest.NewStore(t, storagetest.Params(filepath.Join(root, "data")))
		require.NoError(t, s.Open(t.Context()))
		require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
			_, err := q.DB.ExecContext(ctx, `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < $1)
				INSERT INTO notes SELECT printf('%08d', i), hex(randomblob(40)) FROM n`, manyRows())
			return err
		}))
		require.NoError(t, s.Close(t.Context()))
		runBare(t, "migrate", root)
	})
	t.Run("restore", func(t *testing.T) {
		root := dirOnDisk(t)
		db, err := moduledb.New(storagetest.Params(t.TempDir()))
		require.NoError(t, err)
		eventlog.New(db)
		fill := moduledb.Bind(db, func(_ context.Context, db sqlconn.DBTX) (sqlconn.DBTX, error) { return db, nil })
		require.NoError(t, db.Open(t.Context()))
		defer func() { require.NoError(t, db.Close(t.Context())) }()
		require.NoError(t, fill.Write(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
			for _, insert := range []string{
				`INSERT INTO events (id, topic, key, version, schema, time, trace, cause, subscribers, data)
					SELECT printf('%032d', i), 'order.created', i, 1, 1, i, '', '', 'user', x'00' FROM n`,
				`INSERT INTO deliveries SELECT i, printf('%032d', i), 'user', i, '', 1, i, 0, 'away' FROM n`,
				`INSERT INTO inbox (event, subscriber, replay, handled_at) SELECT printf('%032d', i), 'user', '', i FROM n`,
			} {
				_, err := db.ExecContext(ctx, `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < $1) `+insert, manyRows())
				if err != nil {
					return err
				}
			}
			return nil
		}))
		_, err = backup.Take(t.Context(), backup.Params{Stores: []*moduledb.DB{db}, To: filepath.Join(root, "backup")})
		require.NoError(t, err)
		require.NoError(t, os.Mkdir(filepath.Join(root, "data"), 0o700))
		runBare(t, "restore", root)
	})
}

// dirOnDisk returns a temporary folder in /var/tmp. TMPDIR may be in memory, where files count against a process's memory limit.
func dirOnDisk(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/var/tmp", "holon-test-")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	return dir
}

const nobody = 65534

// runBare runs a job in a child process, with root as its root folder and with little memory.
func runBare(t *testing.T, part, root string) {
	t.Helper()
	require.NoError(t, os.Chmod(root, 0o755))
	require.NoError(t, filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil || path == root:
			return err
		case strings.HasPrefix(path, filepath.Join(root, "data")):
			return os.Chown(path, nobody, nobody)
		case e.IsDir():
			return os.Chmod(path, 0o755)
		default:
			return os.Chmod(path, 0o644)
		}
	}))
	cmd := exec.Command(os.Args[0], root)
	cmd.Env = []string{childEnv + "=" + part, "GOMEMLIMIT=" + strconv.Itoa(bareMemory/2), "HOLON_TEST_LONG=" + os.Getenv("HOLON_TEST_LONG")}
	var said strings.Builder
	cmd.Stdout, cmd.Stderr = &said, &said
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	most := limitMemory(t, cmd.Process.Pid, bareMemory)
	_, err = in.Write([]byte("\n"))
	require.NoError(t, err)
	require.NoError(t, cmd.Wait(), "%s", &said)
	t.Logf("%s: %d rows, %d MiB of memory and page cache at most", part, manyRows(), most()>>20)
	left, err := os.ReadDir(filepath.Join(root, "data", "tmp"))
	if part == "migrate" {
		require.NoError(t, err)
	}
	require.Empty(t, left)
}

// runBareChild confines the child process to root, once the parent has limited its memory.
func runBareChild(play func(context.Context) error, root string) int {
	_, err := bufio.NewReader(os.Stdin).ReadByte()
	for _, step := range []func() error{
		func() error { return syscall.Chroot(root) },
		func() error { return os.Chdir("/") },
		func() error { return syscall.Setgroups(nil) },
		func() error { return syscall.Setgid(nobody) },
		func() error { return syscall.Setuid(nobody) },
		func() error { return play(context.Background()) },
	} {
		if err == nil {
			err = step()
		}
	}
	if err != nil {
		fmt.Println(err)
		return 1
	}
	return 0
}

// limitMemory puts a process into its own cgroup with a memory limit. The returned function reports the process's peak use.
func limitMemory(t *testing.T, pid, bytes int) (most func() int) {
	t.Helper()
	group, limit, peak := "/sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.max_usage_in_bytes"
	if _, err := os.Stat(group); err != nil {
		group, limit, peak = "/sys/fs/cgroup", "memory.max", "memory.peak"
	}
	group = filepath.Join(group, "holon-test-"+strconv.Itoa(pid))
	err := os.Mkdir(group, 0o755)
	if err == nil {
		t.Cleanup(func() { require.NoError(t, os.Remove(group)) })
		err = os.WriteFile(filepath.Join(group, limit), []byte(strconv.Itoa(bytes)), 0o600)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0o600)
	}
	if err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatalf("memory cannot be limited: %v", err)
		}
		t.Skipf("memory cannot be limited: %v", err)
	}
	return func() int {
		text, err := os.ReadFile(filepath.Join(group, peak))
		require.NoError(t, err)
		n, err := strconv.Atoi(strings.TrimSpace(string(text)))
		require.NoError(t, err)
		return n
	}
}
