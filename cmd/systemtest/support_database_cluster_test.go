package systemtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
)

// databaseSetup is how the nodes of a cluster come to their database.
type databaseSetup struct {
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

func (d databaseSetup) String() string {
	name := "direct"
	if d.pooled {
		name = "PgBouncer"
	}
	if d.mixed {
		name += " beside " + mixedRelease()
	}
	return name
}

// connectAddress returns the address by which the nodes of this release reach a server.
func (d databaseSetup) connectAddress(t *testing.T, address string) string {
	t.Helper()
	if !d.pooled {
		return address
	}
	// By default PgBouncer itself leaves a server alone for 15 s after a failed connection.
	return postgrestest.Pooler(t, address, "transaction", "server_login_retry=1")
}

// forEachDatabaseSetup runs a test in the first deployment, and for make prove in the others too.
func forEachDatabaseSetup(t *testing.T, all []databaseSetup, test func(*testing.T, databaseSetup)) {
	testenv.Proof(t)
	testenv.SkipIfRace(t)
	if !testenv.Proving() {
		all = all[:1]
	}
	if slices.ContainsFunc(all, func(d databaseSetup) bool { return d.mixed }) {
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

// databaseCluster are the nodes of a cluster whose modules share a database, and their clients.
type databaseCluster struct {
	t *testing.T
	databaseSetup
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

// startDatabaseCluster starts nodes on an empty database. Those of this release reach it by address. In a mixed deployment, the first node with
// order is the old one, and has the address direct.
func startDatabaseCluster(t *testing.T, d databaseSetup, groups []string, address, direct string) *databaseCluster {
	t.Helper()
	s := &databaseCluster{t: t, databaseSetup: d, dir: t.TempDir(), nodes: make([]*process, len(groups))}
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

func (s *databaseCluster) start(i int) {
	s.t.Helper()
	s.nodes[i] = startBinary(s.t, s.commands[i][0], s.dir, s.commands[i][1:]...)
}

// finish has more requests succeed, and then requires exact data and responses that say what to do.
func (s *databaseCluster) finish() {
	s.t.Helper()
	s.load.awaitOrders(50)
	s.load.requireExact(s.nodes...)
	s.load.requireNone("503 without Retry-After", func(r loadResponse) bool { return r.code == 503 && r.header.Get("Retry-After") == "" })
	if !s.mixed { // the old release answers 500 during a failover
		s.load.requireNone("500", func(r loadResponse) bool { return r.code == 500 })
	}
}
