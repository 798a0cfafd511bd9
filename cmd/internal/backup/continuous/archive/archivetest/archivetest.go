// Package archivetest writes continuous backups for tests, one round (batch of changed pages) at a time. The test controls the content
// and the time of each round, and can simulate a crash during an upload.
package archivetest

import (
	"bytes"
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/stretchr/testify/require"
	"github.com/superfly/ltx"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/target"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/formats"
)

var schema = fstest.MapFS{"00001_rows.sql": {Data: []byte("-- +goose Up\nCREATE TABLE rows (body BLOB NOT NULL);\n")}}

// Store is a module's real SQLite database, with an event log and a table named rows.
type Store struct {
	db  *moduledb.DB
	sql *moduledb.Queries[sqlconn.DBTX]
}

// NewStore opens an empty store, which is closed when the test ends.
func NewStore(t testing.TB, module string) *Store {
	t.Helper()
	db, err := moduledb.New(moduledb.Params{Module: module, Dir: t.TempDir(), Migrations: schema, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	eventlog.New(db)
	s := &Store{db: db, sql: moduledb.Bind(db, func(_ context.Context, db sqlconn.DBTX) (sqlconn.DBTX, error) { return db, nil })}
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	return s
}

// CountRestoredRows counts the rows in a module's database that was restored to dir.
func CountRestoredRows(t testing.TB, dir, module string) (n int) {
	t.Helper()
	require.NoError(t, sqlite.View(t.Context(), filepath.Join(dir, store.FileOf(module)), module, func(ctx context.Context, db sqlconn.DBTX) error {
		return db.QueryRowContext(ctx, "SELECT count(*) FROM rows").Scan(&n)
	}))
	return n
}

// Writer writes one generation for a test: a full copy, and then rounds of changes. Transaction n has the time Began plus n-1 seconds.
type Writer struct {
	*archive.Generation
	t         testing.TB
	stores    []*Store
	followers []*sqlite.Follower
	lastTXID  ltx.TXID
}

// BeginGeneration writes a restorable full copy of the stores, and returns a Writer that adds later changes. A store can be in only
// one Writer at a time, so call Close before you pass the store to another Writer.
func BeginGeneration(t testing.TB, root *target.Target, node string, began time.Time, follows []archive.ID, stores ...*Store) *Writer {
	t.Helper()
	w := &Writer{t: t, stores: stores}
	g := archive.Generation{Mark: formats.Mark{Release: "test"}, ID: archive.NewID(node, began), Began: began, Published: began, Follows: follows, Stores: map[string]string{}}
	for _, s := range stores {
		f, err := s.db.Follow(t.Context(), "")
		require.NoError(t, err)
		w.followers, g.Stores[s.db.Module()] = append(w.followers, f), s.db.StoreID()
	}
	t.Cleanup(w.Close)
	w.Generation = archive.NewGeneration(root, g)
	w.uploadRound(len(stores))
	require.NoError(t, w.Publish(t.Context()))
	return w
}

// Close stops tracking the changes of the stores, so that another Writer can use them.
func (w *Writer) Close() {
	for _, f := range w.followers {
		require.NoError(w.t, f.Close())
	}
	w.followers = nil
}

// TransactionTime returns the time of a transaction.
func (w *Writer) TransactionTime(id ltx.TXID) time.Time {
	return w.Began.Add(time.Duration(id-1) * time.Second)
}

// WriteRounds uploads the given number of rounds (batches of changed pages). Each round adds one row to every store.
func (w *Writer) WriteRounds(count int) {
	w.t.Helper()
	for range count {
		w.WritePartialRound(len(w.stores))
	}
}

// WritePartialRound simulates a crash during an upload. It adds a row to every store, but uploads the changes of only the first storeCount
// stores.
func (w *Writer) WritePartialRound(storeCount int) {
	w.t.Helper()
	for _, s := range w.stores {
		require.NoError(w.t, s.sql.Write(w.t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
			_, err := db.ExecContext(ctx, "INSERT INTO rows VALUES (zeroblob(1500))")
			return err
		}))
	}
	w.uploadRound(storeCount)
}

func (w *Writer) uploadRound(storeCount int) {
	w.t.Helper()
	w.lastTXID++
	files := make([]bytes.Buffer, storeCount)
	require.NoError(w.t, sqlite.ReadChanges(w.t.Context(), w.followers, 0, func(all []sqlite.Changes) error {
		for i, c := range all[:storeCount] {
			require.NoError(w.t, archive.EncodeChanges(&files[i], c, archive.PointInTime{TXID: w.lastTXID, At: w.TransactionTime(w.lastTXID)}, 0))
		}
		return nil
	}))
	for i, s := range w.stores[:storeCount] {
		_, err := archive.WriteChangesFile(w.t.Context(), w.ModuleFolder(s.db.Module()).LitestreamClient(), w.lastTXID, &files[i])
		require.NoError(w.t, err)
	}
}

// Compact merges the files that a module has uploaded since its last compaction into one file of level 1.
func (w *Writer) Compact(module string) {
	w.t.Helper()
	_, err := litestream.NewCompactor(w.ModuleFolder(module).LitestreamClient(), slog.New(slog.DiscardHandler)).Compact(w.t.Context(), 1)
	require.NoError(w.t, err)
}

// DeleteFiles removes a module's unmerged backup files for the transactions from first to last.
func (w *Writer) DeleteFiles(module string, first, last ltx.TXID) {
	w.t.Helper()
	for id := first; id <= last; id++ {
		require.NoError(w.t, w.ModuleFolder(module).LitestreamClient().DeleteLTXFiles(w.t.Context(), []*ltx.FileInfo{{MinTXID: id, MaxTXID: id}}))
	}
}

// FilePath returns the local path of a backup file. The backup must be in a folder, not on S3.
func (w *Writer) FilePath(module string, level int, first, last ltx.TXID) string {
	return litestream.LTXFilePath(w.ModuleFolder(module).String(), level, first, last)
}
