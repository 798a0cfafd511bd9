package erasure_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

var onPostgres = modulestest.InProcess.OnPostgres()

// The replicas share only their database.
func TestErasureWaitsForEveryReplica(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var hookCalls atomic.Int32
	countCalls := modules.OnErase(func(context.Context) error {
		hookCalls.Add(1)
		return nil
	})
	dir := modulestest.Dir(t.TempDir())
	p, replica := start(t, onPostgres, dir, countCalls), start(t, onPostgres, dir, countCalls)
	p.fill()
	tx, err := replica.bill.db.BeginTx(p.as(erased), nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(p.as(erased), `INSERT INTO notes (text) VALUES ('in flight')`)
	require.NoError(t, err)

	p.erase()
	p.awaitWaitingFor("module bill waits for node test")
	modulestest.Refused(t, replica.add(erased, "late"), status.NotFound, "tenant_erased")
	p.requireNotes("kept", "secret")
	require.NoError(t, tx.Commit())
	p.requireErased()
	replica.requireErased()
	require.EqualValues(t, 1, hookCalls.Load())
}

func TestErasureWaitsForAReplicaOfAnEarlierRelease(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := start(t, onPostgres)
	p.fill()
	p.execForAll(p.bill, `INSERT INTO holon_nodes (id, node, release, until) VALUES ('old+2+', 'old', '0.6', now() + interval '59 s')`)
	p.erase()
	p.awaitWaitingFor("module bill waits for node old")
	require.Empty(t, p.erasureLocks(p.bill), "the lock would stop the running replica")
	p.requireNotes("kept", "secret")
	p.execForAll(p.bill, `UPDATE holon_nodes SET until = now() WHERE node = 'old'`)
	p.requireErased()
}

func TestRestoreUnderRunningNodesIsErasedAgain(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := start(t, onPostgres)
	p.fill()
	p.erase()
	p.requireErased()
	p.execForAll(p.bill, `WITH lost AS (DELETE FROM holon_erasures) INSERT INTO notes VALUES (7, 'restored')`)
	p.awaitNotesOfBill("kept")
	p.requireErased()
}

// The record is that of an erasure which other replicas have completed while this one had no lease.
func TestReplicaThatMissedAnErasureRepeatsIt(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := start(t, onPostgres)
	p.fill()
	p.execForAll(p.bill, `INSERT INTO holon_erasures (tenant, sweep, step, export, done, checksum) VALUES ('7', 1, 5, 2, 4, 1)`)
	p.awaitNotesOfBill("kept")
	p.requireErased()
}

func TestReplicaLooksForErasuresWhileItRenewsItsLease(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var bill running
	modulestest.Start(t, onPostgres, []modules.Module{newModule("bill", &bill)})
	require.Eventually(t, func() bool {
		var isCombined bool
		err := bill.db.QueryRowContext(clinic.All(t.Context()), `SELECT count(*) > 0 FROM pg_stat_activity WHERE datname = current_database()
			AND pid <> pg_backend_pid() AND query ~ 'INSERT INTO \S+holon_nodes.*sum\(checksum\)'`).Scan(&isCombined)
		return err == nil && isCombined
	}, time.Minute, 20*time.Millisecond)
}

// awaitNotesOfBill waits without asking for the status, which would make the module read its record.
func (p *program) awaitNotesOfBill(want ...string) {
	p.t.Helper()
	require.Eventually(p.t, func() bool { return slices.Equal(want, p.notes(p.bill)) }, time.Minute, 20*time.Millisecond)
}
