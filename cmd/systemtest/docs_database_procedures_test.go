//go:build linux

package systemtest

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// useDatabase points PostgreSQL's tools to a database, and returns the flags of a node that keeps these modules there.
func (o *operator) useDatabase(database, modules string) (flags string) {
	o.t.Helper()
	at, err := url.Parse(database)
	require.NoError(o.t, err)
	o.runCommand(exit.OK, "export PGHOST="+at.Hostname()+" PGPORT="+at.Port()+" PGUSER="+at.User.Username())
	o.substitute("-d holon", "-d "+strings.TrimPrefix(at.Path, "/"))
	return " --database " + database + " --database-modules " + modules
}

// restoreSchema runs the documented restore of one schema, with module in place of order.
func (o *operator) restoreSchema(module string) {
	o.t.Helper()
	o.substitute(`"order"`, `"`+module+`"`, "-n order", "-n "+module)
	o.runCommands(documentedCommands(o.t, "reference/restores.md", "Restore one schema")[0])
}

// TestRestoreDumpAsWritten checks the documented restore of all modules or one from a dump, with the other module on PostgreSQL or
// SQLite.
func TestRestoreDumpAsWritten(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	const both = "order,user"
	for _, c := range []struct{ onServer, restored string }{{both, both}, {"user", "user"}, {"order", "order"}, {both, "order"}, {both, "user"}} {
		t.Run(c.restored+" of "+c.onServer, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t)
			flags := "--name shop" + o.useDatabase(newDatabase(t), c.onServer)
			code := exit.OK
			if c.onServer == both {
				code = exit.Failed // the node has no SQLite files to back up
			}
			o.startNode(flags)
			o.startOrders()
			_, printed, found := strings.Cut(o.runCommand(code, documentedCommands(t, "backups.md", "Back up")[0][0]), "pg_dump ")
			require.True(t, found, "holon backup prints no pg_dump")
			dump := o.runTimed([]string{"pg_dump " + strings.TrimSpace(printed)})
			if stop := timed(o.nodes["shop"].Stop); c.restored != "user" {
				o.loss = restoreLoss{dump, stop}
			}
			if c.restored == both {
				o.runCommands(documentedCommands(t, "backups.md", "Restore a dump")[0])
			} else {
				o.substitute("order-user.dump", strings.ReplaceAll(c.onServer, ",", "-")+".dump")
				o.restoreSchema(c.restored)
			}
			o.startNode(flags)
			o.stopAndVerify()
		})
	}
}

// TestRestoreSchemaBesideOtherNodes checks that one module's schema can be restored while the node of the other module keeps running.
func TestRestoreSchemaBesideOtherNodes(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	for restored, other := range map[string]string{"order": "user", "user": "order"} {
		t.Run(restored, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t)
			database := o.useDatabase(newDatabase(t), "order,user")
			flags := "--name restored -m " + restored + database + joinFlags
			o.startNode("--name other -m gateway,registry," + other + database)
			o.startNode(flags)
			o.startOrders()
			dump := o.runTimed(documentedCommands(t, "backups.md", "Dump the database")[0])
			if stop := timed(o.nodes["restored"].Stop); restored == "order" {
				o.loss = restoreLoss{dump, stop}
			}
			o.restoreSchema(restored)
			o.startNode(flags)
			o.stopAndVerify()
		})
	}
}

// TestRestoreDumpOnANewServer checks that a dump can be restored into a database that holon db init has just prepared.
func TestRestoreDumpOnANewServer(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	o := newOperator(t)
	o.startNode("--name shop" + o.useDatabase(newDatabase(t), "order,user"))
	o.startOrders()
	o.loss = restoreLoss{o.runTimed(documentedCommands(t, "backups.md", "Dump the database")[0]), timed(o.nodes["shop"].Stop)}
	database := o.useDatabase(newDatabase(t), "order,user")
	o.runCommands(documentedCommands(t, "backups.md", "Restore a dump")[0])
	o.startNode("--name shop" + database)
	o.stopAndVerify()
}

// TestDrainOnADatabaseAsWritten checks that the documented drain moves user and order to a new node, which delivers all events
// meanwhile.
func TestDrainOnADatabaseAsWritten(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	o := newOperator(t)
	o.substitute("NODE", "old")
	database := o.useDatabase(newDatabase(t), "order,user")
	o.startNode("--name gateway -m gateway,registry")
	o.startNode("--name old -m user,order" + database + joinFlags)
	o.startOrders()
	o.startNode("--name new -m user,order" + database + joinFlags)
	for _, line := range documentedCommands(t, "cluster.md", "Drain a node")[0] {
		if o.runCommands([]string{line}); line == "holon drain NODE" {
			o.awaitOrders(30)
			o.withLoadPaused(o.requireSettled)
		}
	}
	o.stopAndVerify()
}

// initdbCommand creates the data folder of a server for startPostgresShell.
const initdbCommand = "initdb -U holon -A trust -E UTF8 --locale=C --no-sync --wal-segsize=1"

// startPostgresShell starts a new PostgreSQL server. It returns a shell of the server's user, a folder for backups, and the server's
// address. The shell looks for programs in the folders first, and then in PATH.
func startPostgresShell(t *testing.T, folders ...string) (sh *shell, backups, addr string) {
	t.Helper()
	tools, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if _, err := exec.LookPath("initdb"); err != nil && len(tools) == 0 {
		require.Empty(t, os.Getenv("CI"), "CI needs PostgreSQL")
		t.Skip("no PostgreSQL server is installed (Debian: postgresql)")
	}
	addr, home := nodetest.ReserveAddr(t), worldReadableDir(t)
	host, port, _ := strings.Cut(addr, ":")

	bash := exec.Command("bash") // it outlasts the test's context, to stop the server
	bash.Dir, bash.Env = home, []string{"PATH=" + strings.Join(slices.Concat(folders, []string{os.Getenv("PATH")}, tools), ":"), "HOME=" + home,
		"PGDATA=" + home + "/data", "PGHOST=" + host, "PGPORT=" + port, "PGUSER=holon"}
	if os.Getuid() == 0 { // the server refuses to run as root
		require.NoError(t, os.Chown(home, serviceUser, serviceUser))
		bash.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: serviceUser, Gid: serviceUser}}
	}
	sh = startShell(t, bash)
	t.Cleanup(sh.close)
	sh.expect(exit.OK, "trap 'pg_ctl stop -m immediate >/dev/null 2>&1; exit 0' EXIT")
	sh.expect(exit.OK, "mkdir backups && "+initdbCommand)
	sh.expect(exit.OK, `printf '%s\n' "listen_addresses='`+host+`'" "unix_socket_directories=''" max_connections=300 fsync=off >>data/postgresql.conf`)
	sh.expect(exit.OK, "pg_ctl start -l backups/server.log")
	return sh, filepath.Join(home, "backups"), addr
}

// TestPointInTimeAsWritten checks the documented point-in-time recovery of a server with several programs on it, each with its own
// database.
func TestPointInTimeAsWritten(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	sh, backups, addr := startPostgresShell(t)
	blocks := documentedCommands(t, "reference/restores.md", "Restore the server to a point in time")
	shops := map[string]*operator{}
	open := func(name, onServer, modules string) (o *operator, database string) {
		o = newOperator(t)
		database = "postgres://holon@" + addr + "/" + name
		sh.expect(exit.OK, "createdb "+name)
		initDatabase(t, database)
		database = o.useDatabase(database, onServer)
		o.startNode("--name shop -m gateway,registry," + modules + database)
		shops[name] = o
		return o, database
	}
	open("all_on_the_server", "order,user", "order,user")
	open("user_in_a_file", "order", "order,user")
	inFile, _ := open("order_in_a_file", "user", "order,user")
	stopped, stoppedDatabase := open("stopped", "order,user", "order,user")
	waiting, waitingDatabase := open("events_wait_for_user", "order,user", "order")
	runUser := func() { waiting.startNode("--name user -m user" + waitingDatabase + joinFlags) }
	runUser()
	serve := func() {
		for _, o := range shops {
			o.awaitTraffic()
		}
	}
	for _, o := range shops {
		o.startOrders()
	}
	for _, line := range blocks[0] {
		sh.expect(exit.OK, strings.ReplaceAll(line, "/backups", backups))
	}
	serve()
	waiting.nodes["user"].Stop()

	target := time.Now()
	serve()
	waiting.awaitOrders(50)
	stopped.nodes["shop"].Stop()
	words := strings.NewReplacer("/backups", backups, "TIME", target.UTC().Format("2006-01-02 15:04:05.000000+00"))
	require.Equal(t, "pg_ctl stop", blocks[1][0])
	lost := restoreLoss{period{target.Add(-time.Millisecond), target}, timed(func() { sh.expect(exit.OK, blocks[1][0]) })}
	for _, line := range blocks[1][1:] {
		sh.expect(exit.OK, words.Replace(line))
	}
	waiting.awaitOrders(30)
	runUser()
	stopped.startNode("--name shop" + stoppedDatabase)
	serve()

	for _, o := range shops {
		o.load.stop()
	}
	for name, o := range shops {
		t.Log(name)
		if o != inFile {
			o.loss = lost
		}
		o.requireSettled()
	}
}

// TestDatabaseCopyAsWritten checks the documented copy to PostgreSQL and back under load. A copy must be refused while any node runs,
// including a forgotten replica.
func TestDatabaseCopyAsWritten(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	o, database := newOperator(t), newDatabase(t)
	o.substitute("postgres://holon@127.0.0.1:5432/holon", database)
	ways := documentedCommands(t, "database.md", "Move data")
	require.Len(t, ways, 2)
	there, back := ways[0], ways[1]
	o.startNode("--name shop")
	o.startOrders()

	require.Contains(t, o.runCommand(exit.InUse, there[1]), "stop node shop")
	require.Contains(t, o.runCommands(there), "next: holon run --database "+database+"\n")

	o.startNode("--name replica --database " + database + joinFlags)
	o.runCommands(back[:1])
	require.Contains(t, o.runCommand(exit.InUse, back[1]), "a running node uses the data of module order")
	o.runCommands([]string{"holon drain replica --exit"})
	require.Contains(t, o.runCommands(back[1:]), "next: holon run\n")
	o.stopAndVerify()
}
