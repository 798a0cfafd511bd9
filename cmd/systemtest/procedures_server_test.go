//go:build linux

package systemtest

import (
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
)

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
