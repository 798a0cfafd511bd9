package bench

import (
	"crypto/ed25519"
	"database/sql"
	"encoding/hex"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite" // writes accounts into the files of a stopped node

	"holon/cmd/internal/process/nodetest"
)

// system is a running program under measurement, with its database.
type system struct {
	name  string
	nodes []*nodetest.Node
	// db is nil if the system uses SQLite.
	db    *database
	route databaseRoute
	// countEffects returns how many events or jobs have been applied to the data.
	countEffects func() float64
	// countPending returns how many events or jobs are not yet marked as done.
	countPending func() float64

	customers []customer
}

// systemConfig is the size of a system, and its route to PostgreSQL.
type systemConfig struct {
	nodes, users int
	newRoute     routeFactory
}

// The series of holon's histogram of event lag: the time from publishing an order's event until it is handled.
const (
	lagCountSeries     = `holon_event_lag_seconds_count{subscriber="user.orders"}`
	lagSumSeries       = `holon_event_lag_seconds_sum{subscriber="user.orders"}`
	lagOneSecondSeries = `holon_event_lag_seconds_bucket{subscriber="user.orders",le="1"}`
)

// startOnPostgres starts the nodes of a holon program on a new database.
func startOnPostgres(t testing.TB, pg *postgresServer, p nodetest.Program, dir string, cfg systemConfig) *system {
	s := &system{name: "holon", db: pg.newDatabase(t)}
	p.Run(t, "db", "init", s.db.address)
	s.route = cfg.newRoute(t, s.db.address)
	s.nodes = startNodes(t, p, dir, cfg.nodes, "--database", s.route.address)
	return s
}

// numberQuery returns a function that runs a query with one numeric result on the system's database.
func (s *system) numberQuery(t testing.TB, query string) func() float64 {
	return func() float64 { return queryNumber(t, s.db.DB, query) }
}

func startHolon(t testing.TB, pg *postgresServer, cfg systemConfig) *system {
	s := startOnPostgres(t, pg, nodetest.HolonProgram(t), t.TempDir(), cfg)
	s.customers = addAccounts(t, cfg.users, moduleTables{s.db.DB, `"user".`}, moduleTables{s.db.DB, `"order".`})
	execute(t, s.db.DB, `VACUUM ANALYZE "user".accounts, "order".customers`)
	s.countEffects = s.numberQuery(t, `SELECT coalesce(sum(split_part(order_sums, ' ', 2)::bigint), 0) FROM "user".accounts WHERE order_sums <> ''`)
	s.countPending = s.numberQuery(t, `SELECT count(*) FROM "order".deliveries`)
	return s
}

func startHolonOnSQLite(t testing.TB, users int) *system {
	dir := t.TempDir()
	startNodes(t, nodetest.HolonProgram(t), dir, 1)[0].Stop()
	open := func(file string) moduleTables {
		db, err := sql.Open("sqlite", filepath.Join(dir, file))
		require.NoError(t, err)
		db.SetMaxIdleConns(0) // close the file after each statement, because the node will open it
		t.Cleanup(func() { db.Close() })
		return moduleTables{db: db}
	}
	s := &system{name: "files", customers: addAccounts(t, users, open("user.db"), open("order.db"))}
	s.nodes = startNodes(t, nodetest.HolonProgram(t), dir, 1)
	s.countEffects = func() float64 { return scrapeMetrics(t, s.nodes)[lagCountSeries] }
	s.countPending = func() float64 { return scrapeMetrics(t, s.nodes)["holon_event_backlog"] }
	return s
}

// startPeer starts the peer program. It always starts one process, and ignores cfg.nodes.
func startPeer(t testing.TB, pg *postgresServer, cfg systemConfig) *system {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	s := &system{name: "peer", db: pg.newDatabase(t), customers: newCustomers(t, cfg.users, "peer", private)}
	s.route = cfg.newRoute(t, s.db.address)
	peer := nodetest.StartProcess(t, nodetest.Build(t, "cmd/release/bench/peer").Command("-database", s.route.address, "-key", hex.EncodeToString(public)))
	peer.URL = "http://" + peer.AwaitOutputMatch(`listening on (\S+)\n`)[1]
	s.nodes = []*nodetest.Node{peer}
	insertCustomerRows(t, s.db.DB, "users (id, name, email)", "('%[1]s', 'Ada Lovelace', '%[1]s@example.com')", s.customers)
	execute(t, s.db.DB, "VACUUM ANALYZE users")
	s.countEffects = s.numberQuery(t, "SELECT sum(order_count) FROM users")
	s.countPending = s.numberQuery(t, "SELECT count(*) FROM river_job WHERE state IN ('available', 'running', 'retryable')")
	return s
}
