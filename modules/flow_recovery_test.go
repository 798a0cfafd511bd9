package modules_test

import (
	"cmp"
	"context"
	"database/sql"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// The tests of this file are not parallel, because only a variable gives a test's node a server of its own.

// startWaitingTrip starts a node on a server, and a run that takes the step "a", waits for an answer, and takes the step "b".
func startWaitingTrip(t *testing.T, server string) *trip {
	t.Helper()
	t.Setenv("HOLON_TEST_DATABASE", server)
	x := new(tripModule).newTrip(t)
	x.startNode(t.TempDir())
	x.start(func(r *steps.Run) error {
		err := x.do(r, "a")
		_, awaitErr := steps.Await(r, tripAnswered, 0)
		return cmp.Or(err, awaitErr, x.do(r, "b"))
	})
	x.after(0, steps.Waiting, "a")
	return x
}

func (x *trip) startNode(dir string) {
	mode := modulestest.InProcess.OnPostgres()
	x.node = modulestest.Start(x.t, mode, x.declare(), modulestest.Dir(dir), modulestest.AllowParkedRuns())
}

// whileStopped stops the node, and starts another on the same database after do.
func (x *trip) whileStopped(do func()) {
	x.node.Stop()
	do()
	x.startNode(x.node.Dir)
}

// whileRunning waits after do until the node has its connections back.
func (x *trip) whileRunning(do func()) {
	do()
	require.Eventually(x.t, func() bool {
		_, err := x.db.Exec(`UPDATE holon_flow_runs SET version = version WHERE false`)
		return err == nil
	}, time.Minute, 10*time.Millisecond)
}

// answerAndAwait answers the run, and waits until it no longer waits or runs. The node may still be recovering from an outage.
func (x *trip) answerAndAwait(want steps.Status, attempts string) {
	x.t.Helper()
	x.answer("")
	x.awaitHalt(want, attempts)
}

func (x *trip) awaitHalt(want steps.Status, attempts string) {
	x.t.Helper()
	require.Eventually(x.t, func() bool {
		s, err := bookTrip.State(x.t.Context(), x.store, x.key)
		return err == nil && s.Status != steps.Waiting && s.Status != steps.Running
	}, time.Minute, 10*time.Millisecond)
	if s := x.after(0, want, attempts); want == steps.Parked {
		require.Contains(x.t, s.Problem, "restored from a backup")
	}
}

func execOnServer(t *testing.T, address string, statements ...string) {
	t.Helper()
	db, err := sql.Open("pgx", address)
	require.NoError(t, err)
	defer db.Close()
	for _, statement := range statements {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
}

func TestFlowPointInTimeRecoveryParksRuns(t *testing.T) { //nolint:paralleltest // see above
	testenv.Slow(t)
	server := postgrestest.StartWithArchive(t)
	x := startWaitingTrip(t, server.URL())
	server.MarkRecoveryTarget(t)
	x.answerAndAwait(steps.Done, "a b")
	x.whileStopped(func() { server.Recover(t) })
	x.answerAndAwait(steps.Parked, "a b")

	require.NoError(t, x.operate("resume"))
	x.after(0, steps.Done, "a b b")
}

// The recovery returns to the middle of a step. So the run has the version that its job expects, but the step's effects are gone.
func TestFlowPointInTimeRecoveryStopsARunningJob(t *testing.T) { //nolint:paralleltest // see above
	testenv.Deep(t)
	server := postgrestest.StartWithArchive(t)
	x := startWaitingTrip(t, server.URL()).newTrip(t)
	x.key = "in a step"
	entered, recovered := make(chan struct{}), make(chan struct{})
	enter := sync.OnceFunc(func() { close(entered) })
	slow := func(context.Context, contract.Once, string) error {
		enter()
		<-recovered
		return nil
	}
	x.start(func(r *steps.Run) error {
		return cmp.Or(steps.Exec(r, "slow", slow, "", steps.Timeout(5*time.Minute)), x.do(r, "next"))
	})
	<-entered
	server.MarkRecoveryTarget(t)
	x.whileRunning(func() { server.Recover(t) })
	close(recovered)
	x.awaitHalt(steps.Parked, "")
}

func TestFlowFailoverParksNoRun(t *testing.T) { //nolint:paralleltest // see above
	testenv.Slow(t)
	pair := postgrestest.StartPair(t)
	x := startWaitingTrip(t, pair.Database)
	x.whileRunning(func() { pair.FailOver(t) })
	x.answerAndAwait(steps.Done, "a b")
}

func TestFlowAfterAFailover(t *testing.T) { //nolint:paralleltest // see above
	testenv.Deep(t)
	restart := func(t *testing.T, s *postgrestest.Server) {
		require.NoError(t, s.Kill())
		require.NoError(t, s.Run())
	}
	for name, test := range map[string]func(*testing.T, *postgrestest.Pair, *trip){ //nolint:paralleltest // see above
		"a stopped node goes on, also after a later restart": func(t *testing.T, pair *postgrestest.Pair, x *trip) {
			x.whileStopped(func() { pair.FailOver(t) })
			x.whileStopped(func() { restart(t, pair.Standby) })
			x.answerAndAwait(steps.Done, "a b")
		},
		"a restart has erased the evidence": func(t *testing.T, pair *postgrestest.Pair, x *trip) {
			x.whileStopped(func() {
				pair.FailOver(t)
				restart(t, pair.Standby)
			})
			x.answerAndAwait(steps.Parked, "a")
		},
		"an asynchronous standby has lost commits": func(t *testing.T, pair *postgrestest.Pair, x *trip) {
			require.NoError(t, pair.Standby.Kill())
			x.whileRunning(func() { pair.MakeAsynchronous(t) })
			x.answerAndAwait(steps.Done, "a b")
			x.whileRunning(func() { pair.FailOver(t) })
			x.answerAndAwait(steps.Parked, "a b")
		},
		"the server hides its timeline": func(t *testing.T, pair *postgrestest.Pair, x *trip) {
			execOnServer(t, x.node.Database, `ALTER FUNCTION pg_last_wal_receive_lsn RENAME TO hidden`)
			x.whileRunning(func() { pair.FailOver(t) })
			x.answerAndAwait(steps.Done, "a b")
		},
	} {
		t.Run(name, func(t *testing.T) {
			pair := postgrestest.StartPair(t)
			test(t, pair, startWaitingTrip(t, pair.Database))
		})
	}
}
