package moves

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/runtime/db/moduledb"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	discardLog     = slog.New(slog.DiscardHandler)
	programModules = []string{"order", "user"}
	nodeA          = Node{Name: "a", Host: "host-a", FlagModules: programModules}
	nodeB          = Node{Name: "b", Host: "host-b"}
)

// openStore opens and closes the store of module order, as a node of any release does. It returns the store's ID, and whether the
// store replaces another.
func openStore(t *testing.T, dir string, newStore bool) (id string, placed bool, err error) {
	t.Helper()
	d, err := moduledb.New(moduledb.Params{Module: "order", Dir: dir, Log: discardLog, NewStore: newStore,
		Migrations: fstest.MapFS{"00001_orders.sql": {Data: []byte("-- +goose Up\nCREATE TABLE orders (id INTEGER PRIMARY KEY);\n")}}})
	require.NoError(t, err)
	defer func() { require.NoError(t, d.Close(context.Background())) }()
	if err := d.Open(t.Context()); err != nil {
		return "", false, err
	}
	return d.StoreID(), d.Placed(), nil
}

func requireOpens(t *testing.T, dir, store string) {
	t.Helper()
	id, placed, err := openStore(t, dir, false)
	require.NoError(t, err)
	require.Equal(t, store, id)
	require.False(t, placed, "a store that has moved has no more right than before")
}

// newSourceJournal returns the journal of node a, which has a store of module order. It also returns the record for moving that store
// to b.
func newSourceJournal(t *testing.T) (*Journal, Record) {
	t.Helper()
	dir := t.TempDir()
	id, _, err := openStore(t, dir, false)
	require.NoError(t, err)
	return Open(dir, nodeA, "test"), Record{ID: "m1", Module: "order", From: "a", To: "b", StoreID: id, Kind: KindCopy}
}

// receiveCopy copies the file of module order from one data dir to another, and records the copy as complete.
func receiveCopy(t *testing.T, to, from *Journal, move Record) {
	t.Helper()
	pages, err := os.ReadFile(from.dir.databasePath("order"))
	require.NoError(t, err)
	in, err := to.CreateIncomingFile("order")
	require.NoError(t, err)
	_, err = in.Write(pages)
	require.NoError(t, err)
	require.NoError(t, to.MarkCopyComplete(move))
	require.NoError(t, in.Close())
}

// runMove performs all durable steps of a move, on both nodes.
func runMove(t *testing.T, from, to *Journal, move Record) {
	t.Helper()
	if move.Kind == KindCopy {
		receiveCopy(t, to, from, move)
	} else {
		require.NoError(t, to.MarkCopyComplete(move))
	}
	require.NoError(t, from.HandOver(move))
	require.NoError(t, to.TakeOver(move.ID))
	require.NoError(t, from.MarkMoveConfirmed(move.ID))
	require.NoError(t, to.RemoveOldCopy(move.Module))
}

// reverseMove returns the record for moving the module back.
func reverseMove(move Record) Record {
	move.ID, move.From, move.To = move.ID+"-back", move.To, move.From
	return move
}

func startNode(t *testing.T, b *Journal, newStores ...string) Placement {
	t.Helper()
	p, err := b.Start(t.Context(), StartParams{ProgramModules: programModules, NewStores: newStores, IsFirstStart: !exists(b.dir.nodeDirPath(b.self.Name)), Log: discardLog})
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(b.dir.nodeDirPath(b.self.Name), 0o700))
	return p
}

func ownRecords(t *testing.T, b *Journal) Records {
	t.Helper()
	rs, err := b.Records()
	require.NoError(t, err)
	return rs
}

// crashStates runs steps, and returns a data dir for each state that a crash could have left, the last one included.
func crashStates(t *testing.T, b *Journal, steps func()) (left []*Journal) {
	t.Helper()
	b.dir.onChange = func() {
		dir := filepath.Join(t.TempDir(), "data")
		require.NoError(t, os.CopyFS(dir, os.DirFS(b.dir.path)))
		left = append(left, Open(dir, b.self, "test"))
	}
	steps()
	b.dir.onChange()
	b.dir.onChange = nil
	return left
}
