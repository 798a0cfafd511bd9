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

// system is a running program with its data.
type system struct {
	name  string
	nodes []*nodetest.Node
	// db is nil with files.
	db    *database
	route route
	// effects returns how many events or jobs have had their effect.
	effects func() float64
	// unsettled returns how many are not yet marked as done.
	unsettled func() float64

	customers []customer
}

// setup is the size of a system, and how it reaches the server.
type setup struct {
	nodes, users int
	via          network
}

// The series of holon's histogram of the time from announcing an order to its effect.
const (
	lagCount     = `holon_event_lag_seconds_count{subscriber="user.orders"}`
	lagSum       = `holon_event_lag_seconds_sum{subscriber="user.orders"}`
	lagOneSecond = `holon_event_lag_seconds_bucket{subscriber="user.orders",le="1"}`
)

// startOnServer starts the nodes of one of holon's programs on a new database.
func startOnServer(t testing.TB, on *server, p nodetest.Program, dir string, with setup) *system {
	s := &system{name: "holon", db: on.database(t)}
	p.Run(t, "db", "init", s.db.address)
	s.route = with.via(t, s.db.address)
	s.nodes = startNodes(t, p, dir, with.nodes, "--database", s.route.address)
	return s
}

// query returns a function that asks the system's database for a number.
func (s *system) query(t testing.TB, query string) func() float64 {
	return func() float64 { return number(t, s.db.DB, query) }
}

func startHolon(t testing.TB, on *server, with setup) *system {
	s := startOnServer(t, on, nodetest.Holon(t), t.TempDir(), with)
	s.customers = addAccounts(t, with.users, tables{s.db.DB, `"user".`}, tables{s.db.DB, `"order".`})
	execute(t, s.db.DB, `VACUUM ANALYZE "user".accounts, "order".customers`)
	s.effects = s.query(t, `SELECT coalesce(sum(split_part(order_sums, ' ', 2)::bigint), 0) FROM "user".accounts WHERE order_sums <> ''`)
	s.unsettled = s.query(t, `SELECT count(*) FROM "order".deliveries`)
	return s
}

func startFiles(t testing.TB, users int) *system {
	dir := t.TempDir()
	startNodes(t, nodetest.Holon(t), dir, 1)[0].Stop()
	open := func(file string) tables {
		db, err := sql.Open("sqlite", filepath.Join(dir, file))
		require.NoError(t, err)
		db.SetMaxIdleConns(0) // the node gets the file back after each statement
		t.Cleanup(func() { db.Close() })
		return tables{db: db}
	}
	s := &system{name: "files", customers: addAccounts(t, users, open("user.db"), open("order.db"))}
	s.nodes = startNodes(t, nodetest.Holon(t), dir, 1)
	s.effects = func() float64 { return scrape(t, s.nodes)[lagCount] }
	s.unsettled = func() float64 { return scrape(t, s.nodes)["holon_event_backlog"] }
	return s
}

// startPeer starts one process, whatever the setup says.
func startPeer(t testing.TB, on *server, with setup) *system {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	s := &system{name: "peer", db: on.database(t), customers: newCustomers(t, with.users, "peer", private)}
	s.route = with.via(t, s.db.address)
	peer := nodetest.Spawn(t, nodetest.Build(t, "cmd/release/bench/peer").Command("-database", s.route.address, "-key", hex.EncodeToString(public)))
	peer.URL = "http://" + peer.AwaitOutputMatch(`listening on (\S+)\n`)[1]
	s.nodes = []*nodetest.Node{peer}
	insert(t, s.db.DB, "users (id, name, email)", "('%[1]s', 'Ada Lovelace', '%[1]s@example.com')", s.customers)
	execute(t, s.db.DB, "VACUUM ANALYZE users")
	s.effects = s.query(t, "SELECT sum(order_count) FROM users")
	s.unsettled = s.query(t, "SELECT count(*) FROM river_job WHERE state IN ('available', 'running', 'retryable')")
	return s
}
