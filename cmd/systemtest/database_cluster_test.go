package systemtest

import (
	"bytes"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
)

// deployment is how the nodes of a cluster come to their database.
type deployment struct {
	// pooled has the nodes of this release go through PgBouncer in transaction mode.
	pooled bool
	// mixed has one node run an earlier release, which connects directly.
	mixed bool
}

// mixedRelease is the latest release, and for make prove the first one that had PostgreSQL.
func mixedRelease() string {
	if testenv.Proving() {
		return "0.2"
	}
	return latestRelease
}

func (d deployment) String() string {
	name := "direct"
	if d.pooled {
		name = "PgBouncer"
	}
	if d.mixed {
		name += " beside " + mixedRelease()
	}
	return name
}

// through returns the address by which the nodes of this release reach a server.
func (d deployment) through(t *testing.T, address string) string {
	t.Helper()
	if !d.pooled {
		return address
	}
	// By default PgBouncer itself leaves a server alone for 15 s after a failed connection.
	return postgrestest.Pooler(t, address, "transaction", "server_login_retry=1")
}

// inDeployments runs a test in the first deployment, and for make prove in the others too.
func inDeployments(t *testing.T, all []deployment, test func(*testing.T, deployment)) {
	testenv.Proof(t)
	testenv.SkipIfRace(t)
	if !testenv.Proving() {
		all = all[:1]
	}
	if slices.ContainsFunc(all, func(d deployment) bool { return d.mixed }) {
		buildRelease(t, mixedRelease()) // before other tests run beside this one
	}
	t.Parallel()
	for _, d := range all {
		t.Run(d.String(), func(t *testing.T) {
			t.Parallel()
			takeCore(t)
			test(t, d)
		})
	}
}

// sharing are the nodes of a cluster whose modules share a database, and their clients.
type sharing struct {
	t *testing.T
	deployment
	dir   string
	nodes []*process
	// commands are what each node is started with, so that it is found where it was.
	commands [][]string
	load     *orderLoad
}

// The modules of each node. Both have order and user on several nodes.
var (
	fiveNodes = []string{"gateway,registry", "gateway,user", "user,order", "order", "order"}
	twoNodes  = []string{"gateway,registry,user,order", "gateway,user,order"}
)

// startSharing starts nodes on an empty database. Those of this release reach it by address. In a mixed deployment, the first node with
// order is the old one, and has the address direct.
func startSharing(t *testing.T, d deployment, groups []string, address, direct string) *sharing {
	t.Helper()
	s := &sharing{t: t, deployment: d, dir: t.TempDir(), nodes: make([]*process, len(groups))}
	old := slices.IndexFunc(groups, func(modules string) bool { return strings.Contains(modules, "order") })
	if d.mixed {
		runBinary(t, buildRelease(t, mixedRelease()), "db", "init", direct)
	} else {
		initDatabase(t, direct)
	}
	var seeds, urls []string
	for i, modules := range groups {
		path, database := binary, address
		if d.mixed && i == old {
			path, database = buildRelease(t, mixedRelease()), direct
		}
		command := []string{path, "--name", fmt.Sprint("n", i+1), "-m", modules, "--database", database,
			"--http-addr", nodetest.ReserveAddr(t), "--gossip-addr", nodetest.ReserveAddr(t)}
		if len(seeds) > 0 {
			command = append(command, "--join", strings.Join(seeds, ","))
		}
		s.commands = append(s.commands, command)
		s.start(i)
		node := s.nodes[i]
		if strings.HasPrefix(modules, "gateway") {
			seeds, urls = append(seeds, node.GossipAddr()), append(urls, node.URL)
		}
	}
	s.load = startLoad(t, burstLoad(), urls...)
	s.load.awaitOrders(50)
	return s
}

func (s *sharing) start(i int) {
	s.t.Helper()
	s.nodes[i] = startBinary(s.t, s.commands[i][0], s.dir, s.commands[i][1:]...)
}

// finish has more requests succeed, and then requires exact data and responses that say what to do.
func (s *sharing) finish() {
	s.t.Helper()
	s.load.awaitOrders(50)
	s.load.requireExact(s.nodes...)
	s.load.requireNone("503 without Retry-After", func(r loadResponse) bool { return r.code == 503 && r.header.Get("Retry-After") == "" })
	if !s.mixed { // the old release answers 500 during a failover
		s.load.requireNone("500", func(r loadResponse) bool { return r.code == 500 })
	}
}

// directDatabase returns a new database with no pooler before it, whatever HOLON_TEST_POOLER says.
func directDatabase(t *testing.T) string {
	t.Helper()
	if os.Getenv("HOLON_TEST_POOLER") != "" {
		return postgrestest.Start(t).Database(t)
	}
	return postgrestest.Database(t)
}

// openDatabase is a client of the database beside the nodes.
func openDatabase(t *testing.T, address string) *sql.DB {
	t.Helper()
	db, err := sql.Open("pgx", address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// runSQL runs statements, one by one, on a connection that it closes afterwards.
func runSQL(t *testing.T, address string, statements ...string) {
	t.Helper()
	db := openDatabase(t, address)
	for _, statement := range statements {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err, statement)
	}
	require.NoError(t, db.Close())
}

func queryValue[T any](t *testing.T, db *sql.DB, query string) (value T) {
	t.Helper()
	require.NoError(t, db.QueryRowContext(t.Context(), query).Scan(&value), query)
	return value
}

// TestSharedDataOutlivesNodes kills nodes at random and then restarts one after the other while clients order; make prove freezes some,
// too. Clients that retry are all served, nothing that was answered is lost, and each event has its effect once.
func TestSharedDataOutlivesNodes(t *testing.T) {
	inDeployments(t, []deployment{{pooled: true, mixed: true}, {}, {pooled: true}, {mixed: true}}, func(t *testing.T, d deployment) {
		kills, restarts := 3, 3
		if testenv.Proving() {
			kills, restarts = 8, 5
		}
		database := directDatabase(t)
		s := startSharing(t, d, fiveNodes, d.through(t, database), database)
		for range kills {
			s.load.awaitOrders(10 + rand.IntN(60))
			i := rand.IntN(len(s.nodes))
			s.nodes[i].Kill()
			s.start(i)
		}
		if testenv.Proving() { // for longer than the others wait for its part of the events
			for _, frozen := range s.nodes[2:] {
				s.load.awaitOrders(30)
				require.NoError(t, frozen.Freeze())
				<-time.After(5 * time.Second)
				frozen.Signal(syscall.SIGCONT)
			}
		}
		for i := range restarts {
			s.load.awaitOrders(30)
			s.nodes[i].Stop()
			s.start(i)
		}
		s.finish()
	})
}

// TestDatabaseServerIsKilled ends the server hard, again and again, while clients order. Until it is back they are told when to come again.
func TestDatabaseServerIsKilled(t *testing.T) {
	inDeployments(t, []deployment{{}, {pooled: true}, {mixed: true}}, func(t *testing.T, d deployment) {
		kills := 2
		if testenv.Proving() {
			kills = 3
		}
		server := postgrestest.Start(t)
		database := server.Database(t)
		s := startSharing(t, d, fiveNodes, d.through(t, database), database)
		for range kills {
			s.load.awaitOrders(50 + rand.IntN(16))
			require.NoError(t, server.Kill())
			began := time.Now()
			s.load.awaitStatus(503, 50)
			require.NoError(t, server.Run())
			up := time.Now()
			s.load.awaitOrders(1)
			t.Logf("the server was away for %s, and served again %s later", up.Sub(began).Round(time.Millisecond), time.Since(up).Round(time.Millisecond))
		}
		s.finish()
	})
}

// TestResponsesOfTheServerAreLost breaks connections before the response to a write arrives, mostly after the commit.
func TestResponsesOfTheServerAreLost(t *testing.T) {
	inDeployments(t, []deployment{{pooled: true}, {}, {mixed: true}}, func(t *testing.T, d deployment) {
		losses := int64(30)
		if testenv.Proving() {
			losses = 100
		}
		database := directDatabase(t)
		far := postgrestest.StartLink(t, database, 2*time.Millisecond)
		near := postgrestest.StartLink(t, d.through(t, far.Address), 0) // a pooler is between the two
		s := startSharing(t, d, twoNodes, near.Address, far.Address)
		s.load.setRate(160) // the test needs a number of commits, however long they take
		var lost atomic.Int64
		for _, link := range []*postgrestest.Link{near, far} {
			link.CutIf(func(response []byte) bool {
				if bytes.Contains(response, []byte("COMMIT\x00")) {
					return rand.IntN(20) == 0 && lost.Add(1) <= losses
				}
				return bytes.Contains(response, []byte("INSERT 0 ")) && rand.IntN(100) == 0 && lost.Load() < losses
			})
		}
		for lost.Load() < losses && !t.Failed() {
			s.load.awaitOrders(20)
		}
		s.finish()
		require.True(t, queryValue[bool](t, openDatabase(t, database), `SELECT count(DISTINCT xmin::text) < count(*) FROM "order".orders WHERE status <> 'cancelled'`),
			"no two orders have shared a commit")
	})
}
