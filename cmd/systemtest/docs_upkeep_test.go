//go:build linux

package systemtest

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/storage/steps"
	"holon/transport/runtime/testkit/testenv"
)

var buildLedgerProgram = sync.OnceValues(func() (string, error) { return goBuild("testdata/ledgerprogram", "ledgerprogram") })

// serverUpgrade runs testdata/ledgerprogram on the installed PostgreSQL, under a role that is no superuser.
type serverUpgrade struct {
	*scriptSystem
	// sh is a shell of the old server's user, and addr is that server's address.
	sh   *shell
	addr string
	// newest is the folder with the programs of the newest PostgreSQL.
	newest string
	// added counts the entries that were confirmed.
	added int
}

func newServerUpgrade(t *testing.T) *serverUpgrade {
	t.Helper()
	u := &serverUpgrade{newest: os.Getenv("HOLON_TEST_NEWEST_POSTGRES")}
	if _, err := os.Stat(filepath.Join(u.newest, "initdb")); err != nil {
		skipUnlessCI(t, "the newest PostgreSQL is not installed: run make deep, or set HOLON_TEST_NEWEST_POSTGRES to the folder of its programs")
	}
	binary, err := buildLedgerProgram()
	require.NoError(t, err)
	t.Parallel()
	u.scriptSystem = newScriptSystem(t, "", binary)
	u.sh, _, u.addr = startPostgresShell(t)
	u.sh.expect(exit.OK, `psql -d postgres -c 'ALTER SYSTEM SET wal_level = logical' && pg_ctl restart -l server.log`)
	u.sh.expect(exit.OK, `OLD_PROGRAMS=$(dirname "$(realpath "$(command -v initdb)")") PATH="`+u.newest+`:$PATH"`)
	u.sh.expect(exit.OK, `set -o pipefail; sleep() { ((SECONDS < 600)) || exit; command sleep 0.1; }`) // no loop of the page waits for ever
	u.database = ledgerDatabase(u.addr)
	u.program.Run(t, "db", "init", u.database, "--admin", "postgres://holon@"+u.addr+"/postgres")
	return u
}

func ledgerDatabase(addr string) string { return "postgres://shop@" + addr + "/holon" }

// startWork starts a node that reaches the database at an address. It leaves open runs, a timer, parked events and waiting events. Events
// that were delivered come first, so that the ids in use do not begin at 1.
func (u *serverUpgrade) startWork(address string) {
	u.node = startProgram(u.t, u.program, u.dir, "--database", address)
	u.startPagedRun("long", "await")
	u.post("short", "start", "await")
	u.awaitStatus("short", steps.Waiting)
	u.add(3, "waiting")
	u.awaitCount(3, "ledger.received")
	runSQL(u.t, u.database, `INSERT INTO ledger.holds VALUES (1)`)
	u.add(5, "parked")
	u.awaitCount(5, "ledger.deliveries WHERE parked <> 0")
	u.add(5, "waiting")
	u.add(1, "timer?later")
}

func (u *serverUpgrade) add(count int, key string) {
	u.t.Helper()
	for range count {
		u.client().expect(http.StatusOK, "POST", "/entries/"+key, "")
		u.added++
	}
}

// tryAdd adds an entry, unless the server takes no writes at the moment.
func (u *serverUpgrade) tryAdd() (isAdded bool) {
	u.t.Helper()
	response, err := u.client().send("POST", "/entries/waiting", "")
	require.NoError(u.t, err)
	if response.code == http.StatusServiceUnavailable {
		return false
	}
	require.Equal(u.t, http.StatusOK, response.code, "%s", response.body)
	u.added++
	return true
}

func (u *serverUpgrade) awaitCount(want int, rows string) {
	u.t.Helper()
	u.await(func() bool { return u.queryInt(`SELECT count(*) FROM `+rows) == want }, "%s does not have %d rows", rows, want)
}

// run runs commands of the page, and tries a write after each.
func (u *serverUpgrade) run(commands []string, replacements ...string) {
	u.t.Helper()
	for _, line := range commands {
		u.sh.expect(exit.OK, strings.NewReplacer(replacements...).Replace(line))
		u.tryAdd()
	}
}

// finishWork requires that the new server takes writes, and that all work of the old one ends exactly once and in order.
func (u *serverUpgrade) finishWork() {
	u.t.Helper()
	u.await(u.tryAdd, "the new server takes no writes")
	u.add(20, "waiting")
	version := u.sh.expect(exit.OK, "postgres --version")
	require.Contains(u.t, version, fmt.Sprintf(" %d.", u.queryInt(`SELECT current_setting('server_version_num')::int / 10000`)))
	u.awaitCount(5, "ledger.deliveries WHERE parked <> 0")

	runSQL(u.t, u.database, `DELETE FROM ledger.holds`, `UPDATE ledger.timers SET due = 1`)
	u.node.RunCommand("events", "retry", "--state", "parked")
	u.awaitCount(u.added, "ledger.received")
	u.node.AwaitEventsDelivered()
	require.Equal(u.t, u.added, u.queryInt(`SELECT count(*) FROM ledger.entries`))
	require.Equal(u.t, u.added, u.queryInt(`SELECT count(*) FROM ledger.entries WHERE id IN (SELECT entry FROM ledger.received)`))
	require.Zero(u.t, u.queryInt(`SELECT count(*) FROM ledger.received early JOIN ledger.received late USING (key)
		WHERE early.place < late.place AND early.entry >= late.entry`), "events have overtaken others of their key")

	u.finishPagedRun("long")
	u.post("short", "signal", "last")
	u.awaitEnd("short", "last")
	u.node.Stop()
	u.node.RequireOutputLacks("backup", "restore")
}

func TestUpgradeInPlaceAsWritten(t *testing.T) {
	testenv.Deep(t)
	u := newServerUpgrade(t)
	u.startWork(u.database)
	u.run(documentedCommands(t, "upkeep.md", "Upgrade in place")[0],
		"initdb", initdbCommand, "/usr/lib/postgresql/15/bin", `"$OLD_PROGRAMS"`, "pg_upgrade", "pg_upgrade --no-sync")
	u.finishWork()
}

// replicate runs the commands of the page, with replacements in those that follow the switch. It returns the shell and the address of the
// new server.
func (u *serverUpgrade) replicate(replacements ...string) (sh *shell, addr string) {
	u.t.Helper()
	sh, _, addr = startPostgresShell(u.t, u.newest)
	blocks := documentedCommands(u.t, "upkeep.md", "Upgrade by logical replication")
	require.Len(u.t, blocks, 4)
	u.run(blocks[0], "postgres@db1:5432", "holon@"+u.addr, "postgres@db2:5432", "holon@"+addr)
	u.run(blocks[1])
	u.run(blocks[2])
	require.False(u.t, u.tryAdd(), "the old server still takes writes")
	u.run(blocks[3], replacements...)
	return sh, addr
}

func TestUpgradeByReplicationAsWritten(t *testing.T) {
	testenv.Deep(t)
	u := newServerUpgrade(t)
	u.startWork(u.database)
	_, addr := u.replicate()
	u.node.Stop()
	u.database = ledgerDatabase(addr)
	u.startNode()
	u.finishWork()
}

// The node keeps its connections to the pooler, and nobody copies the sequences of holon.
func TestUpgradeByReplicationBehindAPooler(t *testing.T) {
	testenv.Deep(t)
	u := newServerUpgrade(t)
	u.startWork(postgrestest.Pooler(t, u.database, "transaction", "server_login_retry = 1"))
	const all = "WHERE last_value IS NOT NULL"
	sh, _ := u.replicate(all, all+" AND sequencename ~ '^(entries|received)_'")
	require.Contains(t, u.sh.expect(exit.OK, `psql "$NEW/holon" -Atc 'SELECT is_called FROM ledger.eventlog_version_id_seq'`), "f")

	_, port, err := net.SplitHostPort(u.addr)
	require.NoError(t, err)
	u.sh.expect(exit.OK, "pg_ctl stop")
	sh.expect(exit.OK, "pg_ctl restart -l server.log -o '-p "+port+"'")
	u.finishWork()
}
