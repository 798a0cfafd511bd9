package systemtest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/testkit/testenv"
)

// TestRollingUpgradeWithJobs takes a cluster from the latest release to the current program and back, node by node, while jobs run.
// In each mix of releases, jobs must retry, pause, park and be canceled as on one release, and the next mix must finish what they leave.
// Each job must take effect once, with its context values.
func TestRollingUpgradeWithJobs(t *testing.T) {
	testenv.Slow(t)
	old := buildTestProgram(t, latestRelease, "jobprogram", "TwoModules(%q).Main()")
	t.Parallel()
	t.Run("SQLite", func(t *testing.T) { // the relay and the jobs meet in all four pairs of releases
		t.Parallel()
		rollWithJobs(t, old, []string{"gateway,worker", "work"})
	})
	t.Run("PostgreSQL", func(t *testing.T) { // both releases share the deliveries and the claims
		t.Parallel()
		database := directDatabase(t)
		runBinary(t, old, "db", "init", database)
		rollWithJobs(t, old, []string{"gateway,work,worker", "work,worker"}, "--database", database)
	})
}

func rollWithJobs(t *testing.T, old string, groups []string, args ...string) {
	r := &jobRoll{groups: groups}
	r.jobSystem = newJobSystem(t, r.respond)
	r.args = args
	r.program.Env = append(r.program.Env, "HOLON_DELIVERY_TIMEOUT=5m")
	r.nodes = make([]*process, len(groups))
	for i := range groups {
		r.startNode(i, old)
	}
	for _, release := range []string{"holon-with-worker", old} {
		for i := range groups {
			r.steerJobs()
			r.startJobs()
			r.nodes[i].Stop()
			r.startNode(i, release)
			r.finishJobs()
		}
	}
	r.steerJobs()
	r.finishJobs()
}

// jobRoll is a cluster of jobprogram.TwoModules. A round lasts from one restart to the next, and its number is part of its event keys.
type jobRoll struct {
	*jobSystem
	groups []string
	round  int
	// keys has the key of each job that was published.
	keys []string

	// obstacles has a channel for each kind of job in a round, which is closed when those jobs may succeed.
	obstacles sync.Map
}

func (r *jobRoll) startNode(i int, release string) {
	args := append(r.nodeArgs(i), "-m", r.groups[i])
	if other := r.nodes[1-i]; other != nil {
		args = append(args, "--join", other.GossipAddr())
	}
	r.program.Path = release
	r.nodes[i] = startProgram(r.t, r.program, r.dir, args...)
	r.nodes[i].requireRelease(release)
}

// respond is the provider. A job ends as its kind says until its round is over, and then succeeds.
func (r *jobRoll) respond(ctx context.Context, kindInRound string) string {
	kind, _, _ := strings.Cut(kindInRound, ".")
	removed := r.obstacle(kindInRound)
	select {
	case <-removed:
		return "ok"
	default:
	}
	if kind == "hang" || kind == "long" {
		select {
		case <-removed:
		case <-ctx.Done():
		}
	}
	return kind
}

func (r *jobRoll) obstacle(kindInRound string) chan struct{} {
	removed, _ := r.obstacles.LoadOrStore(kindInRound, make(chan struct{}))
	return removed.(chan struct{})
}

func (r *jobRoll) inRound(kind string) string { return fmt.Sprint(kind, ".", r.round) }

// keyOf returns the key of this round's first job of a kind.
func (r *jobRoll) keyOf(kind string) string { return r.inRound(kind) + "-0" }

func (r *jobRoll) add(path, kind string, count int) {
	r.publish(path, r.inRound(kind), count)
	for i := range count {
		r.keys = append(r.keys, fmt.Sprint(r.inRound(kind), "-", i))
	}
}

func (r *jobRoll) awaitState(kind, state string) admin.NodeEvent {
	r.t.Helper()
	return r.awaitRows(1, "--key", r.keyOf(kind), "--state", state)[0]
}

// requireAttempts fails unless this round's first job of a kind has run with exactly these numbers of attempts.
func (r *jobRoll) requireAttempts(kind string, numbers ...int) {
	r.t.Helper()
	var want []string
	for _, n := range numbers {
		want = append(want, fmt.Sprint(r.keyOf(kind), "/", n))
	}
	calls := r.callsOf(r.keyOf(kind))
	if kind == "canceled" && slices.Contains(r.args, "--database") {
		// While retries move to the replica that has just joined, both may deliver for a moment, and so repeat a number.
		calls = slices.Compact(slices.Sorted(slices.Values(calls)))
	}
	require.Equal(r.t, want, calls)
}

// steerJobs leaves a job that is paused, a timer, and jobs that are parked for each of three reasons.
func (r *jobRoll) steerJobs() {
	t := r.t
	for _, kind := range []string{"permanent", "canceled", "snooze", "hang"} {
		r.add("mail", kind, 1)
	}
	r.add("mail?later", "timer", 1)

	require.Contains(t, r.awaitState("permanent", "parked").Reason, "no such address")
	r.requireAttempts("permanent", 1)
	require.Contains(t, r.awaitState("canceled", "parked").Reason, "fetch: context canceled")
	r.requireAttempts("canceled", 1, 2, 3)
	require.WithinDuration(t, time.Now().Add(time.Hour), r.awaitState("snooze", "retrying").Due, time.Minute)

	r.awaitCalls(r.keyOf("hang"), 1)
	require.Contains(t, r.events("cancel", r.awaitState("hang", "running").ID), "1 job is being canceled")
	require.Equal(t, "an operator has canceled the job", r.awaitState("hang", "parked").Reason)
	r.requireAttempts("hang", 1)
	for _, kind := range []string{"permanent", "canceled", "hang"} {
		require.NotEmpty(t, r.callsOf("parked/"+r.keyOf(kind)), "OnParked must run")
	}
}

// startJobs starts jobs that run until the round is over, and many short ones.
func (r *jobRoll) startJobs() {
	r.add("mail", "long", 8)
	r.awaitCalls(r.inRound("long"), 8)
	r.add("mail", "short", 200)
}

// finishJobs ends the round, and lets the present nodes finish its jobs.
func (r *jobRoll) finishJobs() {
	t := r.t
	r.requireAttempts("snooze", 1) // its pause has outlasted the restart
	for _, kind := range []string{"permanent", "canceled", "snooze", "hang", "long"} {
		close(r.obstacle(r.inRound(kind)))
	}
	for _, kind := range []string{"permanent", "canceled", "hang"} {
		r.events("retry", r.awaitState(kind, "parked").ID)
	}
	r.events("retry", r.awaitState("snooze", "retrying").ID)
	r.events("due", "work.mail", r.keyOf("timer"), "--now")
	r.awaitState("timer", "delivered")
	r.nodes[1].AwaitEventsDelivered()

	var want []string
	for _, key := range r.keys {
		want = append(want, key+" "+key)
	}
	client := &apiClient{t: t, url: r.nodes[0].URL}
	effects := strings.Split(string(client.expect(200, "GET", "/effects/", "").body), "\n")
	require.Equal(t, slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(effects)))
	r.requireAttempts("snooze", 1, 1)
	for _, call := range r.callsOf(r.inRound("long")) {
		require.True(t, strings.HasSuffix(call, "/1"), "a restart must use up no attempt: %s", call)
	}
	r.round++
}
