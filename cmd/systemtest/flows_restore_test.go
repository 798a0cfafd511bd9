//go:build linux

package systemtest

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
	"holon/modules/storage/steps"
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
