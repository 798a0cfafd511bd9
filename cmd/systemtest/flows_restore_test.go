//go:build linux

package systemtest

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/storage/steps"
	"holon/transport/runtime/testkit/testenv"
)

// backUpCheckout backs up the running shop. The returned function restores only module checkout, and needs a stopped node.
func backUpCheckout(s *flowShop) (restore func()) {
	t, backup := s.t, filepath.Join(s.t.TempDir(), "backup")
	if s.database == "" {
		s.gateway.RunCommand("backup", "--to", backup)
		return func() {
			s.program.Run(t, "restore", "--from", backup, "--replace", "--only", "checkout", "--config", "none", "--data-dir", s.dir)
		}
	}
	requireTools(t, "pg_dump", "pg_restore")
	runBinary(t, "pg_dump", "-d", s.database, "-n", "checkout", "-Fc", "-f", backup)
	return func() {
		runSQL(t, s.database, "ALTER SCHEMA checkout RENAME TO checkout_before")
		runBinary(t, "pg_restore", "-d", s.database, "--single-transaction", backup)
	}
}

func TestFlowRestoreRefundsNoShippedOrder(t *testing.T) {
	testenv.Deep(t)
	beginFlowTest(t)
	twoAtATime(t, flowEngines, func(t *testing.T, engine string) {
		s, shipped := newFlowShop(t, engine), flowOrder{"paid", "await"}
		s.start()
		s.placeWithDeadline(shipped, 2*overdueDeadline)
		s.awaitStatus(shipped, steps.Waiting)
		restore := backUpCheckout(s)
		s.finish(shipped)
		s.gateway.AwaitEventsDelivered()
		s.gateway.Stop()
		restore()
		s.start()
		parked := s.awaitStatus(shipped, steps.Parked)
		require.Contains(t, parked.Problem, "restored from a backup")

		// Once a run with a later deadline is undone, the timer of the restored run has fired too.
		later := flowOrder{"overdue", "await"}
		s.placeWithDeadline(later, max(time.Until(parked.Deadline), 0)+time.Second)
		s.finish(s.place(flowOrder{"paid", "after ship"})...)
		s.awaitStatus(later, steps.Undone)
		open := s.place(flowOrder{"unpaid", "await"})
		s.gateway.AwaitEventsDelivered()

		s.gateway.Stop()
		s.start()
		s.finish(open...)
		require.Equal(t, parked, s.state(shipped))
		require.Equal(t, shipped.countersAfter(shipped.path()), s.counters(shipped))
	})
}

// Only an operator can resume a parked run, so the runs that finish at the end were never parked.
func TestFlowMaintenanceParksNoRun(t *testing.T) {
	testenv.LongProof(t)
	beginFlowTest(t)
	s, database := newFlowShop(t, "SQLite"), postgrestest.Database(t)
	s.start()
	orders := s.place(flowOrder{"paid", "await"}, flowOrder{"unpaid", "await"})
	s.gateway.Stop()
	s.start()
	// copyTo also takes a run along whose effect is not recorded, so the step's idempotency key must survive the copy.
	copyTo := func(from, to, newDatabase string, interrupted flowOrder) {
		s.place(interrupted)
		s.kill(s.gateway)
		s.program.Run(t, "db", "copy", "--from", from, "--to", to, "--config", "none")
		s.database = newDatabase
		s.start()
		s.finish(interrupted)
	}
	copyTo(s.dir, database, database, flowOrder{"paid", "after charge"})
	for _, vacuum := range []struct{ options, point string }{{"FREEZE", "before ship"}, {"FULL", "after ship"}} {
		running := s.place(flowOrder{"paid", vacuum.point})
		runSQL(t, database, "VACUUM "+vacuum.options)
		s.finish(append(running, s.place(flowOrder{"refused", vacuum.point})...)...)
		s.gateway.Stop()
		s.start()
		s.awaitStatus(orders[0], steps.Waiting)
	}
	copyTo(database, s.dir, "", flowOrder{"unpaid", "after refund"})
	s.finish(orders...)
}

// rewriteTables gives the rows of some tables of module work a new xmin, as pg_repack does. condition selects them from pg_class.
func rewriteTables(s *scriptSystem, condition string) {
	s.t.Helper()
	runSQL(s.t, s.database, `DO $$ DECLARE name regclass; BEGIN
		FOR name IN SELECT oid FROM pg_class WHERE relnamespace = 'work'::regnamespace AND relkind = 'r' AND `+condition+` LOOP
			EXECUTE format('ALTER TABLE %s ADD COLUMN filler float DEFAULT random()', name);
			EXECUTE format('ALTER TABLE %s DROP COLUMN filler', name);
			COMMIT;
		END LOOP;
	END $$`)
}

const hasUniqueKey = `oid IN (SELECT indrelid FROM pg_index WHERE indisunique)`

func TestFlowRewrittenTablesParkNoRun(t *testing.T) {
	testenv.Deep(t)
	binary := currentFlowProgram(t)
	t.Parallel()
	s := newScriptSystem(t, "PostgreSQL", binary)
	runSQL(t, s.database, "CREATE PUBLICATION everything FOR ALL TABLES") // PostgreSQL now refuses to update a table without a key
	s.startNode()
	for table, condition := range map[string]string{"holon_flows_version": hasUniqueKey, "holon_flow_marker": `relname = 'holon_flow_marker'`} {
		rewrite := func() {
			query := `SELECT min(xmin::text::bigint) FROM work.` + table
			before := s.queryInt(query)
			rewriteTables(s, condition)
			require.NotEqual(t, before, s.queryInt(query))
		}
		key := strings.TrimPrefix(table, "holon_")
		s.startPagedRun(key+"-running", "await")
		s.startPagedRun(key+"-stopped", "await")
		rewrite()
		s.finishPagedRun(key + "-running")

		s.node.Stop()
		s.node.RequireOutputLacks("holon_flow_marker", "from a backup")
		rewrite()
		s.startNode()
		s.finishPagedRun(key + "-stopped")
	}
}

// One run with pages goes through a copy and a restore of each kind. Each restore must park it, and no copy may.
func TestFlowPagesSurviveCopiesAndRestores(t *testing.T) {
	testenv.Deep(t)
	requireTools(t, "pg_dump", "pg_restore")
	binary := currentFlowProgram(t)
	t.Parallel()
	s := newScriptSystem(t, "SQLite", binary)
	database := directDatabase(t)
	runSQL(t, database, "CREATE PUBLICATION everything FOR ALL TABLES")
	s.startNode()
	s.startPagedRun("long", "await")
	requireWaiting := func() {
		s.startNode()
		require.Equal(t, steps.Waiting, s.state("long").Status)
		s.node.Stop()
	}
	resumeRestored := func() {
		s.startNode()
		require.Contains(t, s.state("long").Problem, "restored from a backup")
		s.node.RunCommand("flows", "resume", "work.script", "long")
		s.awaitStatus("long", steps.Waiting)
		s.node.Stop()
	}

	backup := filepath.Join(t.TempDir(), "backup")
	s.node.RunCommand("backup", "--to", backup)
	s.node.Stop()
	s.program.Run(t, "restore", "--from", backup, "--replace", "--only", "work", "--config", "none", "--data-dir", s.dir)
	resumeRestored()

	s.program.Run(t, "db", "copy", "--from", s.dir, "--to", database, "--config", "none")
	s.database = database
	requireWaiting()
	rewriteTables(s, hasUniqueKey)
	requireWaiting()

	dump := filepath.Join(t.TempDir(), "dump")
	runBinary(t, "pg_dump", "-d", database, "-n", "work", "-Fc", "--data-only", "-f", dump)
	tables := queryValue[string](t, openDatabase(t, database), `SELECT string_agg('work.' || tablename, ', ') FROM pg_tables WHERE schemaname = 'work'`)
	runSQL(t, database, "TRUNCATE "+tables)
	runBinary(t, "pg_restore", "-d", database, "--single-transaction", dump)
	resumeRestored()

	runBinary(t, "pg_dump", "-d", database, "-n", "work", "-Fc", "-f", dump)
	runSQL(t, database, "DROP SCHEMA work CASCADE")
	runBinary(t, "pg_restore", "-d", database, "--single-transaction", dump)
	resumeRestored()

	s.program.Run(t, "db", "copy", "--from", database, "--to", s.dir, "--config", "none")
	s.database = ""
	s.startNode()
	s.finishPagedRun("long")
}
