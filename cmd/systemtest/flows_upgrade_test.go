//go:build linux

package systemtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/storage/steps"
	"holon/transport/runtime/testkit/testenv"
)

// TestRollingUpgradeWithFlows takes a cluster from the latest release to the current program, back, and forward again, node by node. Each
// mix of releases must finish the runs that the mix before has left, with and without pages.
func TestRollingUpgradeWithFlows(t *testing.T) {
	testenv.Slow(t)
	old := buildTestProgram(t, latestRelease, "flowprogram", "Program(%q).Main()")
	current := currentFlowProgram(t)
	t.Parallel()
	twoAtATime(t, flowEngines, func(t *testing.T, engine string) {
		r := startFlowRoll(t, engine, old)
		r.startLastingRun()
		require.NotZero(t, r.countPages("lasting"))
		for _, release := range []string{current, old, current} {
			r.rollTo(release, "", manySteps)
		}
		r.awaitEnd("lasting", r.lastingEffects)
		for _, node := range r.started {
			node.RequireOutputLacks("is parked")
		}
		require.Empty(t, r.provider.callsOf(""), "a step has run without its input")
		r.node.AwaitEventsDelivered()
	})
}

// flowRoll is a cluster of testdata/flowprogram. A round is the restart of one node, with the runs that it interrupts.
type flowRoll struct {
	*scriptSystem
	// started also has the nodes that have stopped.
	nodes, started []*process
	round          int
	// lastingEffects are those of the run "lasting" so far.
	lastingEffects string
}

// startFlowRoll starts one node of a release on SQLite, or two on PostgreSQL.
func startFlowRoll(t *testing.T, engine, release string) *flowRoll {
	r := &flowRoll{nodes: make([]*process, 1)}
	if engine == "PostgreSQL" {
		testenv.Deep(t)
		r.nodes = make([]*process, 2)
	}
	r.scriptSystem = newScriptSystem(t, engine, release)
	for i := range r.nodes {
		r.startReplica(i, release)
	}
	return r
}

// interruptedRun is a run that a restart finds at or after the call lastCall. It gets one signal before the restart, and one after.
type interruptedRun struct{ key, script, lastCall, effects string }

// interruptedRuns returns this round's runs whose scripts begin with prefix, which is empty or manySteps.
func (r *flowRoll) interruptedRuns(prefix string) []interruptedRun {
	size := "short"
	undos := "undo-open"
	if prefix != "" {
		size = "long"
		undos = manyUndos + undos
	}
	runs := []interruptedRun{
		{"awaiting", "optional await await", "early", "optional early late"},
		{"running", "hang await await", "hang", "hang early late"},
		{"retrying", "final fail await await", "fail", "final fail early late"},
		{"undoing", "sticky refused", "undo-sticky", "sticky refused undo-refused undo-sticky " + undos},
		{"outage", "down await await", "down", "down early late"},
	}
	for i, run := range runs {
		runs[i].key = fmt.Sprint("round", r.round, "-", size, "-", run.key)
		runs[i].script = prefix + run.script
		runs[i].effects = prefix + run.effects
	}
	return runs
}

func (r *flowRoll) startReplica(i int, release string) {
	args := []string{"--name", fmt.Sprint("n", i)}
	if r.node != nil && r.node.Running() {
		args = append(args, "--join", r.node.GossipAddr())
	}
	r.program.Path = release
	r.nodes[i] = r.startNode(args...)
	r.node.requireRelease(release)
	r.started = append(r.started, r.node)
}

// rollTo restarts each node with a release, while the interruptedRuns of each prefix are open.
func (r *flowRoll) rollTo(release string, prefixes ...string) {
	for i := range r.nodes {
		var runs []interruptedRun
		for _, prefix := range prefixes {
			runs = append(runs, r.interruptedRuns(prefix)...)
		}
		r.startRuns(runs)
		if r.database == "" { // a stop would wait for the hanging steps
			r.nodes[i].Kill()
		} else { // after a kill, the other replica would wait for their claims
			r.nodes[i].Stop()
		}
		r.startReplica(i, release)
		r.finishRuns(runs)
		r.advanceLastingRun()
		r.round++
	}
}

func (r *flowRoll) startRuns(runs []interruptedRun) {
	for _, run := range runs {
		r.post(run.key, "signal", "early")
		r.post(run.key, "start", run.script)
	}
	for _, run := range runs {
		r.awaitCalls(run.key, run.lastCall, 1)
		if run.lastCall == "early" { // the restart must not interrupt that call, or the next node would repeat it
			r.awaitStatus(run.key, steps.Waiting)
		}
	}
}

func (r *flowRoll) finishRuns(runs []interruptedRun) {
	for _, run := range runs {
		r.provider.unblock(run.key)
		r.post(run.key, "signal", "late")
	}
	for _, run := range runs {
		r.awaitEnd(run.key, run.effects)
	}
}

// startLastingRun starts a long run that takes one step in each round of the three rolls.
func (r *flowRoll) startLastingRun() {
	r.post("lasting", "start", manySteps+strings.Repeat("await ", 3*len(r.nodes)))
	r.awaitStatus("lasting", steps.Waiting)
	r.lastingEffects = manySteps
}

func (r *flowRoll) advanceLastingRun() {
	step := fmt.Sprint("round", r.round)
	r.post("lasting", "signal", step)
	r.awaitCalls("lasting", step, 1)
	r.await(func() bool { return r.state("lasting").Status != steps.Running }, "the step %s is not recorded", step)
	r.lastingEffects += " " + step
}
