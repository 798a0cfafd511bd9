//go:build linux

package systemtest

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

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
