package bench

import (
	"crypto/ed25519"
	"database/sql"
	"encoding/hex"
	"fmt"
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
	// subscriber is the name of the subscriber that counts the orders, and handlerStatement is a LIKE pattern for the first statement
	// of its handler. Both are empty unless the system is a holon program on PostgreSQL.
	subscriber, handlerStatement string

	customers []customer
	// products are the products that the load asks the program of docs/first-modules.md, or its plain peer, for.
	products []product
	// reviewedProducts is the number of products that the load of BenchmarkUsual writes reviews for.
	reviewedProducts int
}

// systemConfig is the size of a system, and its route to PostgreSQL.
type systemConfig struct {
	nodes, users int
	newRoute     routeFactory
}

// lagSeries names a series of holon's histogram of event lag: the time from publishing an event until it is handled.
func lagSeries(suffix, subscriber, moreLabels string) string {
	return fmt.Sprintf("holon_event_lag_seconds_%s{subscriber=%q%s}", suffix, subscriber, moreLabels)
}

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
	s.subscriber = "user.orders" // its handler has no statement for each event
	return s
}

// startTeam starts the program in ./team.
func startTeam(t testing.TB, pg *postgresServer, cfg systemConfig) *system {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	team := nodetest.Build(t, "cmd/release/bench/team")
	team.Env = []string{"TEAM_KEY=" + hex.EncodeToString(public)}
	s := startOnPostgres(t, pg, team, t.TempDir(), cfg)
	s.name, s.customers = "team", newCustomers(t, cfg.users, "team", private)
	s.addUsers(t, "shop.users")
	s.countPending = s.numberQuery(t, "SELECT count(*) FROM shop.deliveries")
	s.subscriber, s.handlerStatement = "shop.sums", "UPDATE users SET%"
	return s
}

// addUsers inserts the customers into a table of the peer's or the team's program, where their orders are counted.
func (s *system) addUsers(t testing.TB, table string) {
	insertCustomerRows(t, s.db.DB, table+" (id, name, email)", "('%[1]s', 'Ada Lovelace', '%[1]s@example.com')", s.customers)
	execute(t, s.db.DB, "VACUUM ANALYZE "+table)
	s.countEffects = s.numberQuery(t, "SELECT sum(order_count) FROM "+table)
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
	s.countEffects = func() float64 { return scrapeMetrics(t, s.nodes)[lagSeries("count", "user.orders", "")] }
	s.countPending = func() float64 { return scrapeMetrics(t, s.nodes)["holon_event_backlog"] }
	return s
}

// startPeer starts the peer program with the API of ./orderapi.
func startPeer(t testing.TB, pg *postgresServer, cfg systemConfig) *system {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	s := startPeerProcess(t, pg, cfg, "-key", hex.EncodeToString(public))
	s.customers = newCustomers(t, cfg.users, "peer", private)
	s.addUsers(t, "users")
	return s
}

// startPeerProcess starts the peer program on a new database. It always starts one process, and ignores cfg.nodes.
func startPeerProcess(t testing.TB, pg *postgresServer, cfg systemConfig, args ...string) *system {
	s := &system{name: "peer", db: pg.newDatabase(t)}
	s.route = cfg.newRoute(t, s.db.address)
	args = append(args, "-database", s.route.address)
	peer := nodetest.StartProcess(t, nodetest.Build(t, "cmd/release/bench/peer").Command(args...))
	peer.URL = "http://" + peer.AwaitOutputMatch(`listening on (\S+)\n`)[1]
	s.nodes = []*nodetest.Node{peer}
	s.countPending = s.numberQuery(t, "SELECT count(*) FROM river_job WHERE state IN ('available', 'running', 'retryable')")
	return s
}
