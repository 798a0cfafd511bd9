package jobs

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// TestModel drives transition and Decide with random sequences of deliveries, steps and faults, for one event and two nodes. The type
// world (world_test.go) stands in for the runner, the relay and the database. The type oracle below sees only what they do, and never a
// job's state. It checks these guarantees:
//
//  1. A delivery is finished only if its effect is committed, and a job that starts after that commit does not run.
//  2. No job starts to run while another runs under a live claim.
//  3. The relay records no failure twice.
//  4. No job runs again before the relay has recorded its last failure, even if a response is lost.
//  5. Only failures use attempts. A pause lasts as requested, and the job is parked exactly if it fails for good or has no attempt left.
//  6. No job starts to run while its delivery waits or is parked.
//  7. A running job is interrupted by the first renewal after a cancellation or a takeover. A canceled job that fails is parked.
//  8. A job that kills its process is parked, and none is parked for fewer crashes than the manual says.
//  9. Once the faults end, the delivery is finished or parked, and the nodes keep no job or slot.
//
// Some faults weaken these guarantees, but never 1, 2, 5 or 9:
//
//   - If a write of a claim fails, or a living node loses its lease, a failure can be recorded twice or not at all.
//   - A failure can be lost if its job ignores its time limit, or if an operator's command follows a lost response. A subscriber that gets
//     batches has no rounds, so a lost response is enough there.
func TestModel(t *testing.T) {
	t.Parallel()
	checkWorlds(t, 1500)
}

func TestModelWithManySeeds(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	checkWorlds(t, 30_000)
}

func checkWorlds(t *testing.T, seeds uint64) {
	t.Helper()
	steps := make(map[actionKind]int)
	for seed := range seeds {
		w := newWorld(seed, steps)
		w.run()
		if w.violation != nil {
			w = newWorld(seed, steps)
			w.history = new(strings.Builder)
			w.run()
			t.Fatalf("seed %d: %v\n%s", seed, w.violation, w.history)
		}
	}
	for kind := range deleteClaimLater + 1 {
		require.Positive(t, steps[kind], "no sequence has led to %s", actionNames[kind])
	}
}

var retryDelays = []time.Duration{time.Second, time.Minute}

const requestedPause = time.Hour

// oracle checks the guarantees that TestModel lists. It knows a failure by its text, which is unique.
type oracle struct {
	violation error
	// nodesPanic is true if each killed node has ended with a panic.
	nodesPanic  bool
	isCommitted bool
	// isCanceled is true from the cancellation of a run until the relay records a failure.
	isCanceled bool
	// unrecorded is the failure of the last run until the relay records a failure, and recorded has all that it has recorded.
	unrecorded string
	recorded   map[string]bool
	// failures counts the failed attempts since the operator's last retry.
	failures int
	// crashes counts the claims that were left behind as running since the job was last parked for them. killedRuns counts the runs in
	// a row that have killed their process.
	crashes, killedRuns int
	// These fields are set by the faults after which holon promises less.
	mayLoseFailure, mayRepeatFailure bool
}

func (o *oracle) check(holds bool, format string, args ...any) {
	if !holds && o.violation == nil {
		o.violation = fmt.Errorf(format, args...)
	}
}

func (o *oracle) crashLimit() int {
	if o.nodesPanic {
		return 4
	}
	return 10
}

// onRun is called when j starts to run the module's code. others are the jobs that are running it already.
func (o *oracle) onRun(j *simulatedJob, others []*simulatedJob, d delivery) {
	o.check(!j.beganAfterCommit, "1: the job runs although its event was handled before it began")
	for _, other := range others {
		o.check(other.hasLostLease || j.hasLostLease, "2: two jobs run under live claims")
	}
	if !o.mayLoseFailure {
		o.check(o.killedRuns < o.crashLimit(), "8: the job runs again after killing its process %d times", o.killedRuns)
		o.check(o.unrecorded == "", "4: the job runs again before %q is recorded", o.unrecorded)
		o.check(d.state == model.Delivered || d.isDue(), "6: the job runs while its delivery is %s", d.state)
	}
}

// onDecision is called when the relay has decided about a failure.
func (o *oracle) onDecision(reason string, d Decision) {
	isForCrashes := strings.HasPrefix(reason, "the process has died")
	isFinal := isForCrashes || strings.HasPrefix(reason, "permanent") || strings.HasPrefix(reason, "canceled")
	isCounted := isFinal || strings.HasPrefix(reason, "failed")
	isPause := strings.Contains(reason, "paused")
	if isCounted {
		o.failures++
	}
	o.check(d.FailedAttempts == o.failures, "5: %d attempts are counted for %d failures", d.FailedAttempts, o.failures)
	mustPark := isFinal || o.failures > len(retryDelays)
	o.check((d.Fate == Park) == mustPark, "5: the fate of %q is %d after %d failures", reason, d.Fate, o.failures)
	switch {
	case isPause:
		o.check(d.Fate == Pause && d.Delay == requestedPause, "5: a pause has the fate %d and the delay %s", d.Fate, d.Delay)
	case isCounted && !mustPark:
		o.check(d.Fate == Retry && d.Delay == retryDelays[o.failures-1], "5: failure %d has the delay %s", o.failures, d.Delay)
	}
	if !isCounted && !isPause {
		return
	}
	o.check(!o.isCanceled || d.Fate == Park || o.mayLoseFailure, "7: a canceled job is not parked")
	o.isCanceled = false
	o.unrecorded = ""
	if isForCrashes {
		o.check(o.crashes >= o.crashLimit() || o.mayRepeatFailure, "8: the job is parked after %d crashes", o.crashes)
		o.crashes = 0
		o.killedRuns = 0
		return
	}
	o.check(!o.recorded[reason] || o.mayRepeatFailure, "3: %q is recorded twice", reason)
	o.recorded[reason] = true
}

// TestCrashes follows the table in docs/reference/delivery.md.
func TestCrashes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		crashes        int
		nodeHasCrashed bool
		want           actionKind
	}{
		{1, true, retakeClaim}, {2, true, awaitShortTurn}, {3, true, awaitTurn}, {4, true, storeFailure},
		{2, false, retakeClaim}, {4, false, retakeClaim}, {5, false, awaitShortTurn}, {9, false, awaitTurn}, {10, false, storeFailure},
	} {
		s := state{phase: claiming, facts: facts{nodeHasCrashed: c.nodeHasCrashed}}
		_, next := transition(s, input{kind: stepEnded, claim: claimStatus{isHeld: true, crashes: c.crashes}})
		require.Equal(t, c.want, next.kind, "%+v", c)
	}
}

// A job that fails before its first delivery has begun to wait must still answer that delivery.
func TestFirstDeliveryGetsAQuickFailure(t *testing.T) {
	t.Parallel()
	errDown := errors.New("the database is down")
	s, _ := transition(state{}, input{kind: deliveryArrived, facts: facts{hasPrepareFunc: true}})
	s, _ = transition(s, input{kind: stepEnded})
	s, _ = transition(s, input{kind: stepEnded, err: errDown})
	require.Equal(t, ended, s.phase, "a retained error would answer the next attempt too")
	_, next := transition(s, input{kind: waitEnded})
	require.Equal(t, action{kind: respond, err: errDown}, next)
}
