package modules_test

import (
	"context"
	"database/sql"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/dbcopy"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// withoutInbound removes the module's Inbound topics and inlets, so that it does not use the table of receipts.
func withoutInbound(p *kernel.Placement) { p.All[0].Inbound, p.Inlets = nil, nil }

func execute(t *testing.T, driver, address, statements string) {
	t.Helper()
	db, err := sql.Open(driver, address)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), statements)
	require.NoError(t, err)
}

// TestKeptReceipts creates the table of receipts as an earlier release left it, in a database that must not have the table yet.
func TestKeptReceipts(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s nodeSetup) {
		s.dir = t.TempDir()
		before := s
		before.change = withoutInbound
		first := startInletNode(t, before)
		first.stop(t)
		driver, address, kept := "sqlite", filepath.Join(s.dir, "pay.db"), "ef92411.sqlite.sql"
		if s.database != "" {
			driver, address, kept = "pgx", s.database, "ef92411.postgres.sql"
		}
		statements, err := os.ReadFile(filepath.Join("runtime", "messaging", "inlets", "testdata", "releases", kept))
		require.NoError(t, err)
		execute(t, driver, address, string(statements))

		n := startInletNode(t, s)
		bad := plainMessage("2", "", 0)
		bad.Body = []byte("{")
		n.store(t, plainMessage("1", "ada", 1), cloudEvent("/bank", "1", "any", `{"account":"ada"}`), plainMessage(strings.Repeat("L", 600), "ada", 3), bad, plainMessage("3", "ada", 4))
		require.Equal(t, [4]int64{1, 4, 0, 0}, n.counts())
		n.stop(t)
		require.Equal(t, first.countInLog("level=WARN"), startInletNode(t, before).countInLog("level=WARN"), "going back")
	})
}

func TestRestoreKeepsReceipts(t *testing.T) {
	t.Parallel()
	n, to, dir := startInletNode(t, nodeSetup{}), t.TempDir(), t.TempDir()
	n.store(t, plainMessage("1", "ada", 1))
	_, err := backup.Take(t.Context(), backup.Params{Stores: n.host.Stores(), To: to})
	require.NoError(t, err)
	n.store(t, plainMessage("2", "ada", 2))
	_, err = backup.Restore(t.Context(), backup.RestoreParams{From: to, DataDir: dir})
	require.NoError(t, err)
	n = startInletNode(t, nodeSetup{dir: dir})
	n.store(t, plainMessage("1", "ada", 1), plainMessage("2", "ada", 2))
	require.Equal(t, [4]int64{1, 1, 0, 0}, n.counts())
}

// newStore returns the database of the module pay, with receipts if it has Inbound topics.
func newStore(dir string, server *moduledb.Server, inbound bool) (db *moduledb.DB, arrivals *eventlog.Arrivals, err error) {
	db, err = moduledb.New(moduledb.Params{
		Module: "pay", Dir: dir, Server: server, Migrations: fstest.MapFS{}, Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry(),
	})
	if err != nil {
		return nil, nil, err
	}
	if log := eventlog.New(db); inbound {
		arrivals = eventlog.NewArrivals(db, log)
	}
	return db, arrivals, nil
}

func TestCopyKeepsReceipts(t *testing.T) {
	testenv.Deep(t)
	dir, database := t.TempDir(), postgrestest.Database(t)
	t.Parallel()
	config, err := postgres.Parse(database)
	require.NoError(t, err)
	copyData := func(way func(*dbcopy.Copier, context.Context, string) (dbcopy.Result, error), inbound bool) {
		t.Helper()
		m, err := dbcopy.NewCopier(dbcopy.Params{DataDir: dir, Server: config, Store: func(_, dir string, server *moduledb.Server) (*moduledb.DB, error) {
			db, _, err := newStore(dir, server, inbound)
			return db, err
		}})
		require.NoError(t, err)
		_, err = way(m, t.Context(), "pay")
		require.NoError(t, err)
		require.NoError(t, m.Close())
	}
	requireRepeats := func(s nodeSetup, repeats int64) {
		t.Helper()
		s.dir, s.shared = dir, true
		n := startInletNode(t, s)
		n.store(t, plainMessage("1", "ada", 1), plainMessage("\x00", "\xff", 2))
		require.Equal(t, repeats, n.state().Repeated)
		n.stop(t)
	}
	requireRepeats(nodeSetup{}, 0)
	copyData((*dbcopy.Copier).CopyToPostgres, true)
	requireRepeats(nodeSetup{database: database}, 2)
	copyData((*dbcopy.Copier).CopyToSQLite, true)
	requireRepeats(nodeSetup{}, 2)

	// A module that has no Inbound topics any more leaves its receipts behind.
	copyData((*dbcopy.Copier).CopyToPostgres, false)
	requireRepeats(nodeSetup{database: database}, 0)
	copyData((*dbcopy.Copier).CopyToSQLite, false)
}

func TestOldReceiptsAreDeleted(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s nodeSetup) {
		var server *moduledb.Server
		if s.database != "" {
			config, err := postgres.Parse(s.database)
			require.NoError(t, err)
			server = &moduledb.Server{Database: config}
		}
		db, arrivals, err := newStore(t.TempDir(), server, true)
		require.NoError(t, err)
		require.NoError(t, db.Open(t.Context()))
		defer func() { require.NoError(t, db.Close(t.Context())) }()
		receive := func(ids ...string) (fresh []string) {
			var batch []*delivery.Arrival
			for _, id := range ids {
				batch = append(batch, &delivery.Arrival{Inlet: "bank", ID: id})
			}
			require.NoError(t, arrivals.Receive(t.Context(), batch, func(a *delivery.Arrival, _ []model.Delivery) { fresh = append(fresh, a.ID) }))
			return fresh
		}
		receive("z", "y", "x")
		between := time.Now()
		receive("a")
		ofOthers, err := arrivals.ForgetReceiptsOf(t.Context(), []string{"ban", "kafka"}, between, 2)
		require.NoError(t, err)
		require.Zero(t, ofOthers)
		for _, want := range []int{2, 1, 0} {
			n, err := arrivals.ForgetReceipts(t.Context(), between, 2)
			require.NoError(t, err)
			require.Equal(t, want, n)
		}
		require.Equal(t, []string{"x", "z"}, receive("x", "a", "z"))
		ofBank, err := arrivals.ForgetReceiptsOf(t.Context(), []string{"bank", "kafka"}, time.Now().Add(time.Second), 10)
		require.NoError(t, err)
		require.Equal(t, 3, ofBank)
	})
}
