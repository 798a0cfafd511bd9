//go:build linux

package systemtest

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// useDatabase points PostgreSQL's tools to a database, and returns the flags of a node that keeps these modules there.
func (o *operator) useDatabase(database, modules string) (flags string) {
	o.t.Helper()
	at, err := url.Parse(database)
	require.NoError(o.t, err)
	o.enter(exit.OK, "export PGHOST="+at.Hostname()+" PGPORT="+at.Port()+" PGUSER="+at.User.Username())
	o.means("-d holon", "-d "+strings.TrimPrefix(at.Path, "/"))
	return " --database " + database + " --database-modules " + modules
}

// restoreSchema follows the manual, which restores order, for any module.
func (o *operator) restoreSchema(module string) {
	o.t.Helper()
	o.means(`"order"`, `"`+module+`"`, "-n order", "-n "+module)
	o.follow(procedure(o.t, "backups.md", "Restore one schema")[0])
}

// TestRestoreDumpAsWritten restores all modules or one from a dump, with the other on the server or in a file.
func TestRestoreDumpAsWritten(t *testing.T) {
	testenv.LongProof(t)
	manual(t)
	const both = "order,user"
	for _, c := range []struct{ onServer, restored string }{{both, both}, {"user", "user"}, {"order", "order"}, {both, "order"}, {both, "user"}} {
		t.Run(c.restored+" of "+c.onServer, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t)
			flags := "--name shop" + o.useDatabase(newDatabase(t), c.onServer)
			code := exit.OK
			if c.onServer == both {
				code = exit.Failed // the node has no files
			}
			o.run(flags)
			o.open()
			_, printed, found := strings.Cut(o.enter(code, procedure(t, "backups.md", "Back up")[0][0]), "pg_dump ")
			require.True(t, found, "holon backup prints no pg_dump")
			dump := o.timed([]string{"pg_dump " + strings.TrimSpace(printed)})
			if stop := during(o.nodes["shop"].Stop); c.restored != "user" {
				o.loss = loss{dump, stop}
			}
			if c.restored == both {
				o.follow(procedure(t, "backups.md", "Restore a dump")[0])
			} else {
				o.means("order-user.dump", strings.ReplaceAll(c.onServer, ",", "-")+".dump")
				o.restoreSchema(c.restored)
			}
			o.run(flags)
			o.check()
		})
	}
}

// TestRestoreSchemaBesideOtherNodes restores one module of two on a server, while the node of the other goes on.
func TestRestoreSchemaBesideOtherNodes(t *testing.T) {
	testenv.LongProof(t)
	manual(t)
	for restored, other := range map[string]string{"order": "user", "user": "order"} {
		t.Run(restored, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t)
			database := o.useDatabase(newDatabase(t), "order,user")
			flags := "--name restored -m " + restored + database + joined
			o.run("--name other -m gateway,registry," + other + database)
			o.run(flags)
			o.open()
			dump := o.timed(procedure(t, "backups.md", "Dump the database")[0])
			if stop := during(o.nodes["restored"].Stop); restored == "order" {
				o.loss = loss{dump, stop}
			}
			o.restoreSchema(restored)
			o.run(flags)
			o.check()
		})
	}
}

// TestRestoreDumpOnANewServer restores into a database that holon db init has just made.
func TestRestoreDumpOnANewServer(t *testing.T) {
	manual(t)
	o := newOperator(t)
	o.run("--name shop" + o.useDatabase(newDatabase(t), "order,user"))
	o.open()
	o.loss = loss{o.timed(procedure(t, "backups.md", "Dump the database")[0]), during(o.nodes["shop"].Stop)}
	database := o.useDatabase(newDatabase(t), "order,user")
	o.follow(procedure(t, "backups.md", "Restore a dump")[0])
	o.run("--name shop" + database)
	o.check()
}

// TestDrainOnADatabaseAsWritten moves user and order to a new node by draining the old one. The new one delivers all events meanwhile.
func TestDrainOnADatabaseAsWritten(t *testing.T) {
	manual(t)
	o := newOperator(t)
	o.means("NODE", "old")
	database := o.useDatabase(newDatabase(t), "order,user")
	o.run("--name gateway -m gateway,registry")
	o.run("--name old -m user,order" + database + joined)
	o.open()
	o.run("--name new -m user,order" + database + joined)
	for _, line := range procedure(t, "cluster.md", "Drain a node")[0] {
		if o.follow([]string{line}); line == "holon drain NODE" {
			o.awaitOrders(30)
			o.pause(o.requireSettled)
		}
	}
	o.check()
}

// serverMachine returns a shell of the user that runs a new PostgreSQL server, with a folder for its backups, and the server's address.
func serverMachine(t *testing.T) (sh *shell, backups, addr string) {
	t.Helper()
	tools, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if _, err := exec.LookPath("initdb"); err != nil && len(tools) == 0 {
		require.Empty(t, os.Getenv("CI"), "CI needs PostgreSQL")
		t.Skip("no PostgreSQL server is installed (Debian: postgresql)")
	}
	addr, home := nodetest.ReserveAddr(t), sharedFolder(t)
	host, port, _ := strings.Cut(addr, ":")

	bash := exec.Command("bash") // it outlasts the test's context, to stop the server
	bash.Dir, bash.Env = home, []string{"PATH=" + strings.Join(append([]string{os.Getenv("PATH")}, tools...), ":"), "HOME=" + home,
		"PGDATA=" + home + "/data", "PGHOST=" + host, "PGPORT=" + port, "PGUSER=holon"}
	if os.Getuid() == 0 { // the server refuses to run as root
		require.NoError(t, os.Chown(home, serviceUser, serviceUser))
		bash.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: serviceUser, Gid: serviceUser}}
	}
	sh = startShell(t, bash)
	t.Cleanup(sh.end)
	sh.must(exit.OK, "trap 'pg_ctl stop -m immediate >/dev/null 2>&1; exit 0' EXIT")
	sh.must(exit.OK, "mkdir backups && initdb -U holon -A trust -E UTF8 --locale=C --no-sync --wal-segsize=1")
	sh.must(exit.OK, `printf '%s\n' "listen_addresses='`+host+`'" "unix_socket_directories=''" max_connections=300 fsync=off >>data/postgresql.conf`)
	sh.must(exit.OK, "pg_ctl start -l backups/server.log")
	return sh, filepath.Join(home, "backups"), addr
}

// TestPointInTimeAsWritten has a server go back under several shops, each with a database of its own there.
func TestPointInTimeAsWritten(t *testing.T) {
	manual(t)
	sh, backups, addr := serverMachine(t)
	blocks := procedure(t, "backups.md", "Restore the server to a point in time")
	shops := map[string]*operator{}
	open := func(name, onServer, modules string) (o *operator, database string) {
		o = newOperator(t)
		database = "postgres://holon@" + addr + "/" + name
		sh.must(exit.OK, "createdb "+name)
		initDatabase(t, database)
		database = o.useDatabase(database, onServer)
		o.run("--name shop -m gateway,registry," + modules + database)
		shops[name] = o
		return o, database
	}
	open("all_on_the_server", "order,user", "order,user")
	open("user_in_a_file", "order", "order,user")
	inFile, _ := open("order_in_a_file", "user", "order,user")
	stopped, stoppedDatabase := open("stopped", "order,user", "order,user")
	waiting, waitingDatabase := open("events_wait_for_user", "order,user", "order")
	runUser := func() { waiting.run("--name user -m user" + waitingDatabase + joined) }
	runUser()
	serve := func() {
		for _, o := range shops {
			o.serve()
		}
	}
	for _, o := range shops {
		o.open()
	}
	for _, line := range blocks[0] {
		sh.must(exit.OK, strings.ReplaceAll(line, "/backups", backups))
	}
	serve()
	waiting.nodes["user"].Stop()

	target := time.Now()
	serve()
	waiting.awaitOrders(50)
	stopped.nodes["shop"].Stop()
	words := strings.NewReplacer("/backups", backups, "TIME", target.UTC().Format("2006-01-02 15:04:05.000000+00"))
	require.Equal(t, "pg_ctl stop", blocks[1][0])
	lost := loss{period{target.Add(-time.Millisecond), target}, during(func() { sh.must(exit.OK, blocks[1][0]) })}
	for _, line := range blocks[1][1:] {
		sh.must(exit.OK, words.Replace(line))
	}
	waiting.awaitOrders(30)
	runUser()
	stopped.run("--name shop" + stoppedDatabase)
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

// TestDatabaseCopyAsWritten moves the data to a server and back while orders come in. A copy that is typed while a node still runs is
// refused, also for a replica that the operator has forgotten.
func TestDatabaseCopyAsWritten(t *testing.T) {
	testenv.LongProof(t)
	manual(t)
	o, database := newOperator(t), newDatabase(t)
	o.means("postgres://holon@127.0.0.1:5432/holon", database)
	ways := procedure(t, "database.md", "Move data")
	require.Len(t, ways, 2)
	there, back := ways[0], ways[1]
	o.run("--name shop")
	o.open()

	require.Contains(t, o.enter(exit.InUse, there[1]), "stop node shop")
	require.Contains(t, o.follow(there), "next: holon run --database "+database+"\n")

	o.run("--name replica --database " + database + joined)
	o.follow(back[:1])
	require.Contains(t, o.enter(exit.InUse, back[1]), "a running node uses the data of module order")
	o.follow([]string{"holon drain replica --exit"})
	require.Contains(t, o.follow(back[1:]), "next: holon run\n")
	o.check()
}
