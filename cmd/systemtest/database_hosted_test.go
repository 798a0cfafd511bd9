package systemtest

import (
	"database/sql"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/testkit/testenv"
)

// hostedConnectionLimit is how many connections the provider allows.
const hostedConnectionLimit = 20

// hostedDatabase returns the address of a database as a provider creates it: text is not ordered by bytes, and the owner has no rights
// outside it.
func hostedDatabase(t *testing.T) string {
	t.Helper()
	admin := postgrestest.Start(t).Database(t)
	u, err := url.Parse(admin)
	require.NoError(t, err)
	runSQL(t, admin, fmt.Sprint("CREATE ROLE customer LOGIN CONNECTION LIMIT ", hostedConnectionLimit),
		"CREATE DATABASE shop OWNER customer TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US'",
		"REVOKE CONNECT ON DATABASE postgres, template1, "+u.Path[1:]+" FROM PUBLIC")
	u.User, u.Path = url.User("customer"), "/shop"
	return u.String()
}

// startThreeNodes starts three nodes at once, with all modules and default settings.
func startThreeNodes(t *testing.T, database string) (nodes []*process) {
	t.Helper()
	dir, seed := t.TempDir(), nodetest.ReserveAddr(t)
	for i, flag := range []string{"--gossip-addr", "--join", "--join"} {
		nodes = append(nodes, launch(t, dir, "--name", fmt.Sprint("n", i+1), "--database", database, flag, seed))
	}
	for _, n := range nodes {
		n.AwaitStarted()
	}
	return nodes
}

// checkUnderLoad runs 16 clients per node that order and read without a pause. Every request must succeed, and every order be counted
// once.
func checkUnderLoad(t *testing.T, email string, nodes ...*process) {
	t.Helper()
	const clients = 16
	each := 10
	if testenv.Proving() {
		each = 100
	}
	var running sync.WaitGroup
	people, ids := make([]*apiClient, len(nodes)), make([]string, len(nodes))
	for i, n := range nodes {
		people[i] = &apiClient{t: t, url: n.URL}
		ids[i] = people[i].register(fmt.Sprint(i, email))
	}
	for _, p := range people {
		for client := range clients {
			running.Go(func() {
				for i := 0; i < each && !t.Failed(); i++ {
					a, err := p.send("POST", "/orders", orderBody(i), "Idempotency-Key", fmt.Sprint(client, "-", i))
					if a.code == 201 {
						a, err = p.send("GET", a.header.Get("Location"), "")
					}
					if a.code != 200 {
						t.Errorf("%d %s %v", a.code, a.body, err)
					}
				}
			})
		}
	}
	running.Wait()
	require.False(t, t.Failed())
	for i, p := range people {
		nodes[i].AwaitEventsDelivered()
		require.Len(t, p.requireCounted(ids[i]), clients*each)
	}
}

// TestHostedDatabase checks that three nodes work on a provider's database without holon db init, and that a node waits while other
// clients hold all connections.
func TestHostedDatabase(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	database := hostedDatabase(t)
	nodes := startThreeNodes(t, database)
	checkUnderLoad(t, "ada@example.com", nodes...)
	for _, n := range nodes {
		n.Kill()
	}

	others := openDatabase(t, database)
	others.SetMaxIdleConns(0)
	var taken []*sql.Conn
	require.Eventually(t, func() bool {
		if conn, err := others.Conn(t.Context()); err == nil {
			taken = append(taken, conn)
			t.Cleanup(func() { _ = conn.Close() }) // some are closed already
		}
		return len(taken) == hostedConnectionLimit
	}, time.Minute, time.Millisecond)
	node := launch(t, t.TempDir(), "--database", database)
	node.AwaitOutput("waiting for it")
	for _, conn := range taken[:3] { // fewer than the node's pool size
		require.NoError(t, conn.Close())
	}
	node.AwaitStarted()
	checkUnderLoad(t, "bob@example.com", node)
}

// TestBehindPgBouncer checks that three nodes work behind PgBouncer with default settings, and leave nothing in the schema public or
// in the pooled sessions.
func TestBehindPgBouncer(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for _, mode := range []string{"session", "transaction"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			database := postgrestest.Pooler(t, hostedDatabase(t), mode)
			// A session lists the settings of PL/pgSQL only once a migration has used that language.
			const state = `SELECT (SELECT string_agg(name || '=' || setting, E'\n' ORDER BY name) FROM pg_settings
					WHERE name NOT LIKE 'plpgsql.%' OR source <> 'default')
				|| E'\nprepared statements: ' || (SELECT count(*) FROM pg_prepared_statements)
				|| E'\nadvisory locks: ' || (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory')
				|| E'\nin public: ' || (SELECT count(*) FROM pg_depend WHERE refobjid = 'public'::regnamespace)`
			other := openDatabase(t, database+"?default_query_exec_mode=simple_protocol")
			other.SetMaxIdleConns(0)
			before := queryValue[string](t, other, state)

			nodes := startThreeNodes(t, database)
			checkUnderLoad(t, "ada@example.com", nodes...)
			for _, n := range nodes {
				n.Kill() // so that no node can clean up
			}
			for range hostedConnectionLimit { // each open transaction keeps one of the pool's sessions
				tx, err := other.BeginTx(t.Context(), nil)
				require.NoError(t, err)
				var after string
				require.NoError(t, tx.QueryRowContext(t.Context(), state).Scan(&after))
				require.Equal(t, before, after)
			}
		})
	}
}

// TestDatabaseWithLocaleCollation checks that data can be copied to and from a database that sorts "aa" after "z" and digits by value,
// and keeps its order. The address has the form key=value, and the schemas have a prefix.
func TestDatabaseWithLocaleCollation(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	admin := postgrestest.Start(t).Database(t)
	db, err := sql.Open("pgx", admin)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), `CREATE DATABASE danish TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'da-u-kn'`)
	require.NoError(t, err)
	require.NoError(t, db.Close())
	server, err := url.Parse(admin)
	require.NoError(t, err)
	address := fmt.Sprintf("host=%s port=%s user=holon dbname=danish", server.Hostname(), server.Port())

	out := commandOutput(t, nil, "db", "init", address+" password=hunter2", "--database-prefix", "shop_")
	require.Contains(t, out, "made schema shop_order\n")
	require.Contains(t, out, "can read the password in the list of processes")
	require.Contains(t, out, "next: holon run --database '"+address+"' --database-prefix shop_\n")

	dir := t.TempDir()
	node := start(t, dir)
	ada := &apiClient{t: t, url: node.URL}
	user := ada.register("ada@example.com")
	var placed []string
	place := func() {
		for range 20 {
			placed = append(placed, ada.expect(201, "POST", "/orders", oneBookOrder).field(t, "id"))
		}
		var listed []string
		for _, o := range slices.Backward(ada.allOrders()) {
			listed = append(listed, o.ID)
		}
		require.Equal(t, placed, listed)
		ada.awaitCounted(user)
	}
	place()
	node.Stop()

	runBinary(t, binary, "db", "copy", "--from", dir, "--to", address, "--database-prefix", "shop_")
	node = start(t, dir, "--database", address, "--database-prefix", "shop_")
	ada.url = node.URL
	place()
	require.Contains(t, runHolon(t, "events", "ls", "--data-dir", dir), placed[len(placed)-1])
	node.Stop()
	node.RequireOutputLacks("bytewise.txt")
	runBinary(t, binary, "db", "copy", "--from", address, "--to", dir, "--database-prefix", "shop_")
}

// TestPlatformDatabaseURL checks that a node reads its database address from HOLON_DATABASE_FILE, and from DATABASE_URL only if
// platform variables are enabled.
func TestPlatformDatabaseURL(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	database, file := postgrestest.Database(t), filepath.Join(t.TempDir(), "database")
	require.NoError(t, os.WriteFile(file, []byte(database+"\r\n"), 0o600))
	command := func(args ...string) string {
		c := exec.Command(binary, append(args, "--config", "none")...)
		c.Env = append(nodetest.CleanEnv(), "HOLON_DATABASE_FILE="+file)
		out, err := c.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	run := func(env ...string) (*process, *apiClient) {
		p := startWithEnv(t, env, t.TempDir(), "-m", "gateway,user")
		return p, &apiClient{t: t, url: p.URL}
	}
	const signIn = `{"email":"ada@example.com","password":"correct horse"}`
	require.Contains(t, command("db", "init"), "next: holon run\n")
	p, ada := run("HOLON_DATABASE_FILE=" + file)
	ada.register("ada@example.com")
	require.Equal(t, "node n1 is ready\n", command("health", "--data-dir", p.Dir))
	p.Stop()

	p, ada = run("DATABASE_URL="+database, "HOLON_PLATFORM_VARIABLES=true")
	ada.expect(201, "POST", "/sessions", signIn)
	p.Stop()

	p, ada = run("DATABASE_URL="+database, "HOLON_PLATFORM_VARIABLES=false")
	ada.expect(401, "POST", "/sessions", signIn)
	require.FileExists(t, filepath.Join(p.Dir, store.FileOf("user")))
	p.RequireOutputLacks(database)
}
