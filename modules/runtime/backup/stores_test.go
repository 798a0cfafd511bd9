package backup_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
)

var schema = fstest.MapFS{"00001_rows.sql": {Data: []byte(`-- +goose Up
CREATE TABLE rows (n INTEGER PRIMARY KEY, body TEXT NOT NULL);
CREATE INDEX rows_by_body ON rows (body, n);
`)}}

// testStore is a module's open database with an event log.
type testStore struct {
	*moduledb.DB
	*eventlog.Log
	sql *moduledb.Queries[sqlconn.DBTX]
}

func newStore(t testing.TB, module, dir string) testStore {
	t.Helper()
	db, err := moduledb.New(moduledb.Params{Module: module, Dir: dir, Migrations: schema, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	raw := func(_ context.Context, db sqlconn.DBTX) (sqlconn.DBTX, error) { return db, nil }
	return testStore{DB: db, Log: eventlog.New(db), sql: moduledb.Bind(db, raw)}
}

// openStore opens a store and closes it at the end of the test.
func openStore(t testing.TB, module, dir string) testStore {
	t.Helper()
	s := newStore(t, module, dir)
	require.NoError(t, s.Open(t.Context()))
	t.Cleanup(func() { s.close(t) })
	return s
}

func (s testStore) close(t testing.TB) {
	t.Helper()
	require.NoError(t, s.Close(context.WithoutCancel(t.Context())))
}

func (s testStore) exec(ctx context.Context, text string, args ...any) error {
	return s.sql.Write(ctx, func(ctx context.Context, db sqlconn.DBTX) error {
		_, err := db.ExecContext(ctx, text, args...)
		return err
	})
}

func (s testStore) insert(ctx context.Context, n int, body string) error {
	return s.exec(ctx, `INSERT INTO rows (n, body) VALUES (?, ?)`, n, body)
}

// queryInt runs a query that returns a single number.
func (s testStore) queryInt(t testing.TB, text string) (n int) {
	t.Helper()
	require.NoError(t, s.sql.Read(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
		return db.QueryRowContext(ctx, text).Scan(&n)
	}))
	return n
}

func (s testStore) bodies(t testing.TB) (all map[int]string) {
	t.Helper()
	require.NoError(t, s.sql.Read(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
		rows, err := db.QueryContext(ctx, `SELECT n, body FROM rows`)
		if err != nil {
			return err
		}
		defer rows.Close()
		all = map[int]string{}
		for rows.Next() {
			var n int
			var body string
			if err := rows.Scan(&n, &body); err != nil {
				return err
			}
			all[n] = body
		}
		return rows.Err()
	}))
	return all
}

// eventTime is the time of all events.
var eventTime = time.UnixMicro(1_790_000_000_000_000)

// publish appends n events with a delivery each, and returns the deliveries.
func (s testStore) publish(t testing.TB, n int) (all []model.Delivery) {
	t.Helper()
	require.NoError(t, s.sql.Write(t.Context(), func(ctx context.Context, _ sqlconn.DBTX) error {
		for i := range n {
			e := &model.Event{Topic: "rows.added", Key: strconv.Itoa(i), Time: eventTime, Data: []byte("{}")}
			err := s.Ports().Log.Append(ctx, e, []string{"mail.rows"}, func(ds []model.Delivery) { all = append(all, ds...) })
			if err != nil {
				return err
			}
		}
		return nil
	}))
	return all
}

// fill inserts n rows of a kilobyte each.
func (s testStore) fill(t testing.TB, n int) {
	t.Helper()
	require.NoError(t, s.sql.Write(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
		for i := range n {
			body := fmt.Sprintf("%06d%s", i, strings.Repeat("x", 1000))
			if _, err := db.ExecContext(ctx, `INSERT INTO rows (body) VALUES (?)`, body); err != nil {
				return err
			}
		}
		return nil
	}))
}

// storesWithBackup returns two open stores with some rows, and a backup of them.
func storesWithBackup(t *testing.T) (a, b testStore, p backup.Params) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	a, b = openStore(t, "alpha", dir), openStore(t, "beta", dir)
	a.fill(t, 50)
	b.fill(t, 20)
	p = params(t, a, b)
	_, err := backup.Take(t.Context(), p)
	require.NoError(t, err)
	return a, b, p
}

func params(t testing.TB, stores ...testStore) backup.Params {
	t.Helper()
	p := backup.Params{
		To: filepath.Join(t.TempDir(), "monday"), Node: "box", Version: "1.2.3", Summary: eventlog.Summary,
	}
	for _, s := range stores {
		p.Stores = append(p.Stores, s.DB)
	}
	return p
}

// corruptFile changes a byte in the middle of a file.
func corruptFile(t *testing.T, path string) {
	t.Helper()
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	b[len(b)/2] ^= 0x40
	require.NoError(t, os.WriteFile(path, b, 0o600))
}

func dirEntries(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// smallDisk mounts a file system of the given size, and returns its root. Mounting needs privileges. Without them the test is skipped,
// or fails in CI.
func smallDisk(t *testing.T, bytes int) string {
	t.Helper()
	dir := t.TempDir()
	if err := mount(dir, "size="+strconv.Itoa(bytes)); err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatalf("a small disk cannot be mounted: %v", err)
		}
		t.Skipf("a small disk cannot be mounted: %v", err)
	}
	t.Cleanup(func() { // a process that another test forks holds our files open until its exec
		require.Eventually(t, func() bool { return unmount(dir) == nil }, time.Minute, time.Millisecond)
	})
	return dir
}
