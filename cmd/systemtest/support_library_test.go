//go:build linux

package systemtest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/cmd/systemtest/testdata/library"
	"holon/modules/runtime/deploy/release"
)

// The layouts in which a change is deployed.
const (
	oneProcess = "one process"
	mixedNodes = "mixed nodes"
	replicas   = "rolling replicas"
	// TestProgramChanges does not use this layout.
	onePostgresNode = "one node on PostgreSQL"
)

// runningLibrary is the library's nodes in one layout.
type runningLibrary struct {
	t      *testing.T
	layout string
	change programChange
	// dir has the files of the library, and the data dir unless the nodes are replicas. flags are those of every node and of check.
	dir   string
	flags []string
	// roles has the modules of each node in the first release. The nodes are replaced in this order, in both directions, so that each pair of
	// them meets with either one ahead.
	roles []string
	nodes []*nodetest.Node
	// latest is the node that was started last, even if it has refused.
	latest *nodetest.Node
	// requests counts the loans that were asked for, and loans has those that were made.
	requests int
	loans    []string
}

// newLibrary starts the first release.
func newLibrary(t *testing.T, layout string, c programChange) *runningLibrary {
	t.Helper()
	l := newStoppedLibrary(t, layout, c)
	for i := range l.roles {
		require.True(t, l.replace(i, ""))
	}
	return l
}

func newStoppedLibrary(t *testing.T, layout string, c programChange) *runningLibrary {
	t.Helper()
	l := &runningLibrary{t: t, layout: layout, change: c, dir: t.TempDir(), roles: []string{"all"}}
	switch layout {
	case mixedNodes:
		l.roles = []string{"gateway", "fee,till", "loan"}
	case onePostgresNode:
		l.flags = []string{"--database", newDatabase(t), "--database-stop-older", "--database-connections", "4"}
	case replicas: // with the setting of the generated Kubernetes files
		l.roles, l.flags = []string{"all", "all"}, []string{"--database", newDatabase(t), "--database-stop-older", "--database-connections", "4"}
	}
	l.nodes = make([]*nodetest.Node, len(l.roles))
	return l
}

func (l *runningLibrary) program(change string) nodetest.Program {
	path, err := exec.LookPath("library")
	require.NoError(l.t, err)
	return nodetest.Program{Path: path, Env: []string{"LIBRARY_CHANGE=" + change, "LIBRARY_DIR=" + l.dir}}
}

// replace gives a node another release, and returns false if that refuses to start. A replica ends only when its successor is ready, as on
// Kubernetes. Any other node ends first, and after a refusal its earlier release is left to the caller.
func (l *runningLibrary) replace(i int, change string, extraFlags ...string) bool {
	l.t.Helper()
	dir, role, old := l.dir, l.roles[i], l.nodes[i]
	if role == "fee,till" && change != "" {
		role = cmp.Or(l.change.feeNode, role)
	}
	flags := slices.Concat([]string{"--name", fmt.Sprint("n", i), "-m", role}, l.flags, extraFlags)
	if l.layout == replicas {
		dir = l.t.TempDir()
	} else if l.nodes[i] = nil; old != nil {
		old.Stop()
	}
	for _, other := range l.nodes {
		if other != nil && l.layout == mixedNodes {
			flags = append(flags, "--join", other.GossipAddr())
		}
	}
	n := l.program(change).StartWithoutWaiting(l.t, dir, flags...)
	l.latest = n
	l.await("the node has neither started nor exited", func() bool { return !n.Running() || n.CountInOutput("node ready") > 0 })
	if !n.Running() {
		if n.CountInOutput("migrate loan") == 0 { // a node's only migration needs no trial, because it rolls back
			require.Equal(l.t, exit.Corrupt, n.Wait(), "%s", n)
		}
		return false
	}
	n.AwaitStarted()
	if l.nodes[i] = n; l.layout == replicas && old != nil {
		l.lend(old.URL)
		l.lend(n.URL)
		old.Stop()
	}
	return true
}

// roll replaces the first count nodes, and returns how many have started.
func (l *runningLibrary) roll(change string, count int, extraFlags ...string) int {
	l.t.Helper()
	for started := range count {
		i := started
		if strings.Contains(change, "with Former") { // a module's nodes need its new major version before its callers
			i = count - 1 - i
		}
		if !l.replace(i, change, extraFlags...) {
			return started
		}
		l.lend(l.nodes[0].URL)
	}
	return count
}

func (l *runningLibrary) await(what string, condition func() bool) {
	l.t.Helper()
	for deadline, pace := time.Now().Add(time.Minute), time.Tick(20*time.Millisecond); !condition(); <-pace {
		require.True(l.t, time.Now().Before(deadline), what)
	}
}

func (l *runningLibrary) post(url, path, loan string) apiResponse {
	l.t.Helper()
	r, err := (&apiClient{t: l.t, url: url}).send("POST", path, `{"loan":"`+loan+`"}`)
	require.NoError(l.t, err)
	return r
}

// lend asks for a new loan, and reports whether it was made. Only an unsafe change, or one that stops nodes, may make that fail.
func (l *runningLibrary) lend(url string) bool {
	l.t.Helper()
	l.requests++
	loan := fmt.Sprint("loan-", l.requests)
	r := l.post(url, "/loans", loan)
	if c := l.change; r.code == http.StatusServiceUnavailable && (c.unsafe != "" || c.final || c.feeNode != "" || strings.HasPrefix(c.name, "convert a re")) {
		if strings.Contains(c.name, "field") {
			require.Contains(l.t, string(r.body), "cents", "the error must name the field")
		}
		return false
	}
	require.JSONEq(l.t, fmt.Sprintf(`{"loan":%q,"cents":%d}`, loan, library.Price), string(r.body))
	l.loans = append(l.loans, loan)
	return true
}

// charges returns the loans that were charged, after it has checked each charge.
func (l *runningLibrary) charges() (loans []string) {
	l.t.Helper()
	ledger, _ := os.ReadFile(filepath.Join(l.dir, "charges")) // it is missing until the first charge
	for line := range strings.Lines(string(ledger)) {
		loan, price, _ := strings.Cut(strings.TrimSpace(line), " ")
		require.Equal(l.t, fmt.Sprint(library.Price), price, "the price of %s", loan)
		require.NotContains(l.t, loans, loan, "it was charged twice")
		loans = append(loans, loan)
	}
	return loans
}

// holdAndLend leaves the event of one loan waiting.
func (l *runningLibrary) holdAndLend() {
	require.NoError(l.t, os.WriteFile(filepath.Join(l.dir, "hold"), nil, 0o600))
	require.True(l.t, l.lend(l.nodes[0].URL))
}

// settle lets all events through, makes one more loan, and waits until all loans are charged.
func (l *runningLibrary) settle() {
	l.t.Helper()
	require.NoError(l.t, os.RemoveAll(filepath.Join(l.dir, "hold")))
	require.True(l.t, l.lend(l.nodes[0].URL))
	l.await("not every loan was charged", func() bool { return len(l.charges()) >= len(l.loans) })
	for _, n := range l.nodes {
		n.AwaitEventsDelivered()
	}
	require.ElementsMatch(l.t, l.loans, l.charges())
}

// requireKept checks that a loan's stored reply and timer, and the receipts, have come through a deploy.
func (l *runningLibrary) requireKept(loan, receiptsOwner string) {
	l.t.Helper()
	url := l.nodes[0].URL
	require.JSONEq(l.t, fmt.Sprintf(`{"loan":%q,"cents":%d}`, loan, library.Price), string(l.post(url, "/loans", loan).body), "the stored reply")
	require.JSONEq(l.t, `{"n":1}`, string(l.post(url, "/returns", loan).body), "Cancel must find the timer")
	if l.change.receipts != "none" {
		receipts := (&apiClient{t: l.t, url: url}).expect(200, "GET", "/"+receiptsOwner+"/receipts", "")
		require.JSONEq(l.t, fmt.Sprintf(`{"n":%d}`, len(l.loans)), string(receipts.body))
	}
}

// nextScheduledRun returns when the only schedule runs next.
func (l *runningLibrary) nextScheduledRun() (next time.Time) {
	l.await("the schedule has no next run", func() bool {
		var states struct{ Items []struct{ Next time.Time } }
		l.nodes[len(l.nodes)/2].GetAdminJSON("/schedules", &states)
		next = states.Items[0].Next
		return !next.IsZero()
	})
	return next
}

// check runs the changed program's check against the running nodes, unless flags name a backup.
func (l *runningLibrary) check(flags ...string) {
	l.t.Helper()
	command := l.program(l.change.name).Command(slices.Concat([]string{"check", "-o", "json", "--config", "none", "--data-dir", l.dir}, l.flags, flags)...)
	out, _ := command.Output() // the exit code is checked below
	var report release.Report
	require.NoError(l.t, json.Unmarshal(out, &report))
	var unsafe []string
	for _, f := range report.Findings {
		if f.Fails() {
			unsafe = append(unsafe, f.Name)
		}
	}
	slices.Sort(unsafe)
	require.Equal(l.t, l.change.unsafe, strings.Join(unsafe, " "), "%s", out)
	require.Equal(l.t, min(len(unsafe), 1), command.ProcessState.ExitCode())
}
