package systemtest

import (
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	nodefleet "holon/cmd/internal/process/fleet"
	"holon/cmd/internal/process/nodetest"
	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
)

// startNodeFleet starts nodes of this test binary. The test may call end before its cleanup does.
func startNodeFleet(t *testing.T, o nodefleet.Options, from nodefleet.Sources, apart ...string) (f *nodefleet.Fleet, end func() error) {
	t.Helper()
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	var err error
	o.Program, o.Env = tested, append(nodetest.CleanEnv(), o.Env...)
	o.Placement, err = tested.GroupModules(apart)
	require.NoError(t, err)
	o.Settings, err = nodefleet.LoadSettings(tested, from)
	require.NoError(t, err)
	f, err = nodefleet.New(o)
	require.NoError(t, err)
	end = sync.OnceValue(f.Close)
	t.Cleanup(func() { require.NoError(t, end()) })
	require.NoError(t, f.Start(t.Context()))
	return f, end
}

func pidOf(t *testing.T, n *nodefleet.Node) int {
	t.Helper()
	target, ready := n.AdminClient()
	require.True(t, ready, "node %s", n.Name)
	return target.PID
}

// TestFleetFaults gives the nodes a file and variables with which they would not start, and then does everything to them that a fleet can.
func TestFleetFaults(t *testing.T) {
	t.Parallel()
	file := settingsFile(t, "database: not a database\nmodules: [nothing]\nuser:\n  guesses: 3\n")
	f, end := startNodeFleet(t, nodefleet.Options{LinkFaults: true, Env: []string{"HOLON_BACKUP_EVERY=never"}}, nodefleet.Sources{File: file}, "user,order")
	edge, other := f.Nodes[0], f.Nodes[1]
	require.Equal(t, []string{"edge", "order-user"}, []string{edge.Name, other.Name})
	sees := func(n *nodefleet.Node) bool {
		var l admin.MemberList
		target, _ := n.AdminClient()
		require.NoError(t, target.Get(t.Context(), "/members", &l))
		return len(slices.DeleteFunc(l.Nodes, func(m admin.Member) bool { return m.Node == n.Name || m.State != "ready" })) == 1
	}
	eventually := func(what string, holds func() bool) {
		t.Helper()
		require.Eventually(t, holds, time.Minute, 50*time.Millisecond, what)
	}
	// signIn makes one call from the gateway to user, which refuses it. It returns how long that took.
	client := &person{t: t, url: f.URL()}
	signIn := func() time.Duration {
		began := time.Now()
		email := strconv.FormatInt(began.UnixNano(), 10) + "@example.com" // one account has only three guesses
		client.ask(401, "POST", "/sessions", `{"email":"`+email+`","password":"not the password"}`)
		return time.Since(began)
	}
	signIn()

	const rtt = 300 * time.Millisecond
	f.Delay(other, edge, rtt)
	eventually("a call is delayed", func() bool { return signIn() >= rtt })
	f.Cut(edge, other)
	eventually("gossip is cut both ways", func() bool { return !sees(edge) && !sees(other) })
	f.Heal()
	eventually("the nodes find each other again", func() bool { return sees(edge) && sees(other) })
	signIn()

	require.NoError(t, other.Process().Freeze())
	require.NoError(t, other.Stop(t.Context()), "a frozen node can stop")
	require.NoError(t, other.Start(t.Context()))
	require.True(t, other.Kill())
	require.False(t, other.Kill())
	require.NoError(t, other.Start(t.Context()))
	signIn()
	require.Empty(t, f.Crashes())

	require.NoError(t, syscall.Kill(pidOf(t, other), syscall.SIGKILL))
	require.Equal(t, "signal: killed", other.Process().Wait().String())
	require.Len(t, f.Crashes(), 1)
	require.Equal(t, other.Name, f.Crashes()[0].Node)

	pid := pidOf(t, edge)
	require.NoError(t, edge.Process().Freeze())
	require.NoError(t, end())
	require.False(t, admin.ProcessExists(pid))
	require.NoDirExists(t, f.Dir)
}

func TestFleetOnADatabase(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	address := postgrestest.Database(t)
	db, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	defer db.Close(t.Context())
	_, err = db.Exec(t.Context(), `CREATE SCHEMA "shop_user"`)
	require.NoError(t, err)
	schemas := func() (names string) {
		require.NoError(t, db.QueryRow(t.Context(), `SELECT string_agg(nspname, ' ' ORDER BY nspname) FROM pg_namespace WHERE nspname ~ '^(shop|chaos)_'`).Scan(&names))
		return names
	}
	file := settingsFile(t, "database: "+strconv.Quote(address)+"\ndatabase_prefix: shop_\n")
	_, end := startNodeFleet(t, nodefleet.Options{}, nodefleet.Sources{File: file, Use: []string{"database"}}, "none")
	require.Regexp(t, `^chaos_\w{8}_order chaos_\w{8}_user shop_user$`, schemas())
	require.NoError(t, end())
	require.Equal(t, "shop_user", schemas())
}
