package systemtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// databaseSetup is how the nodes of a cluster connect to PostgreSQL.
type databaseSetup struct {
	// pooled makes the nodes of this release connect through PgBouncer in transaction mode.
	pooled bool
	// mixed makes one node run the latest release, which connects directly.
	mixed bool
}

func (d databaseSetup) String() string {
	name := "direct"
	if d.pooled {
		name = "PgBouncer"
	}
	if d.mixed {
		name += " beside " + latestRelease
	}
	return name
}

// connectAddress returns the address by which the nodes of this release reach a server.
func (d databaseSetup) connectAddress(t *testing.T, address string) string {
	t.Helper()
	if !d.pooled {
		return address
	}
	// By default PgBouncer waits 15 s after a failed connection before it tries a server again.
	return postgrestest.Pooler(t, address, "transaction", "server_login_retry=1")
}

// forEachDatabaseSetup runs a test in the first setup, and under make prove in all of them.
func forEachDatabaseSetup(t *testing.T, all []databaseSetup, test func(*testing.T, databaseSetup)) {
	if !testenv.Proving() {
		all = all[:1]
	}
	if slices.ContainsFunc(all, func(d databaseSetup) bool { return d.mixed }) {
		buildRelease(t, latestRelease) // before other tests run beside this one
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

// databaseCluster is a cluster whose modules share a PostgreSQL database, and its order load.
type databaseCluster struct {
	t *testing.T
	databaseSetup
	dir   string
	nodes []*process
	// commands has the command line of each node, so that a restart keeps its addresses.
	commands [][]string
	load     *orderLoad
}

// The modules of each node, for two sizes of cluster. Both have order and user on several nodes.
var (
	fiveNodes = []string{"gateway,registry", "gateway,user", "user,order", "order", "order"}
	twoNodes  = []string{"gateway,registry,user,order", "gateway,user,order"}
)

// startDatabaseCluster starts nodes on an empty database, and the load. Nodes of this release connect to address. In a mixed setup,
// the first node with order runs the earlier release, and connects to direct.
func startDatabaseCluster(t *testing.T, d databaseSetup, groups []string, address, direct string) *databaseCluster {
	t.Helper()
	s := &databaseCluster{t: t, databaseSetup: d, dir: t.TempDir(), nodes: make([]*process, len(groups))}
	old := slices.IndexFunc(groups, func(modules string) bool { return strings.Contains(modules, "order") })
	if d.mixed {
		runBinary(t, buildRelease(t, latestRelease), "db", "init", direct)
	} else {
		initDatabase(t, direct)
	}
	var seeds, urls []string
	for i, modules := range groups {
		path, database := binary, address
		if d.mixed && i == old {
			path, database = buildRelease(t, latestRelease), direct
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

// finish waits for more orders, and then checks the data. Every 503 must have had Retry-After, and no response may have been 500.
func (s *databaseCluster) finish() {
	s.t.Helper()
	s.load.awaitOrders(50)
	s.load.requireExact(s.nodes...)
	s.load.requireNone("503 without Retry-After", func(r loadResponse) bool { return r.code == 503 && r.header.Get("Retry-After") == "" })
	if !s.mixed { // the earlier release returns 500 during a failover
		s.load.requireNone("500", func(r loadResponse) bool { return r.code == 500 })
	}
}
