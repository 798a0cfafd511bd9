//go:build linux

package systemtest

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// programChange is a change of the program in testdata/library, with what must happen when it is deployed while an event, two timers and
// two stored replies wait.
type programChange struct {
	name string
	// unsafe has the names for which check must fail, separated by spaces. It must fail for no others.
	unsafe string
	// refused is true if a node must refuse to start. refusedBy limits that to one layout.
	refused   bool
	refusedBy string
	// final is true if the release before must refuse to start afterwards. waits is true if it starts, but cannot handle the later events.
	final, waits bool
	// receipts names the module that has the receipts afterwards, and feeNode the modules that replace fee and till on their node.
	receipts, feeNode string
	// quick is a layout in which make deep runs the change too. make prove runs all.
	quick string
}

// programChanges has 28 ordinary changes, and then the forms of them that docs/change.md recommends or that leave out its advice.
var programChanges = []programChange{
	{name: "add a request field", quick: mixedNodes},
	{name: "add a reply field"},
	{name: "add an event field"},
	{name: "raise the schema", waits: true},
	{name: "add a column"},
	{name: "mark a migration", final: true, quick: replicas},
	{name: "retype a request field", unsafe: "loan.make.request:cents"},
	{name: "retype a reply field", unsafe: "loan.make.reply:cents", refused: true},
	{name: "retype an event field", unsafe: "loan.made:cents loan.overdue:cents", refused: true},
	{name: "rename a method", unsafe: "loan.make"},
	{name: "raise the major", unsafe: "loan.give_back loan.make"},
	{name: "rename a topic", unsafe: "loan.made", refused: true},
	{name: "remove a subscriber", unsafe: "loan.made:fee.events", refused: true},
	{name: "rename a request field", unsafe: "loan.make.request:cents", quick: mixedNodes},
	{name: "rename a reply field", unsafe: "loan.make.reply:cents", refused: true},
	{name: "rename an event field", unsafe: "loan.made:cents loan.overdue:cents", refused: true},
	{name: "remove a request field", unsafe: "loan.make.request:cents", quick: mixedNodes},
	{name: "remove a reply field", unsafe: "loan.make.reply:cents"},
	{name: "remove an event field", unsafe: "loan.made:cents loan.overdue:cents", waits: true, quick: mixedNodes},
	{name: "turn On into Job", quick: replicas},
	{name: "rename a subscriber", quick: mixedNodes},
	{name: "rename a module", receipts: "billing", feeNode: "billing,till", quick: replicas},
	{name: "rename a schedule"},
	{name: "change the key", unsafe: "loan.made:key loan.overdue:key", refusedBy: replicas},
	{name: "fail the second migration", unsafe: "loan:migrations", refused: true, quick: replicas},
	{name: "forget the mark", unsafe: "fee:migrations", refused: true, quick: replicas},
	{name: "cut a module", final: true, receipts: "receipt", feeNode: "fee,receipt,till", quick: replicas},
	{name: "merge two modules", unsafe: "fee", final: true, receipts: "till", feeNode: "till"},

	{name: "convert a request field"},
	{name: "convert a reply field"},
	{name: "convert an event field", waits: true},
	{name: "raise the major with Former", quick: mixedNodes},
	{name: "drop an unused column"},
	{name: "mark only one of two", unsafe: "fee:migrations", refused: true},
	{name: "retype a column", unsafe: "fee:migrations", refused: true},
	{name: "replace On by another Job", unsafe: "loan.made:fee.events", refused: true},
	{name: "take a handler within its module", quick: mixedNodes},
	{name: "move a handler", receipts: "none"},
	{name: "move a handler silently", unsafe: "loan.made:fee.events", refused: true},
	{name: "rename a module silently", unsafe: "billing:data fee loan.made:fee.events", refused: true, feeNode: "billing,till"},
}

// TestProgramChanges deploys each change and goes back, with loans before and after every step. No loan may cost another price, or be charged
// twice, and in the end every loan is charged.
func TestProgramChanges(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for _, layout := range []string{oneProcess, mixedNodes, replicas} {
		for _, c := range programChanges {
			if testenv.Proving() || layout == oneProcess || layout == c.quick {
				t.Run(layout+"/"+c.name, func(t *testing.T) {
					t.Parallel()
					newLibrary(t, layout, c).deployAndGoBack()
				})
			}
		}
	}
}

func (l *runningLibrary) deployAndGoBack() {
	t, c, all := l.t, l.change, len(l.nodes)
	l.settle()
	l.holdAndLend()
	scheduled := l.nextScheduledRun()
	l.check()
	started := l.roll(c.name, all)
	require.Equal(t, c.refused || c.refusedBy == l.layout, started < all, "whether a node has refused to start")
	switch {
	case started < all && l.layout == mixedNodes && c.name == "fail the second migration":
		// No start can know that another node's migration will fail. check has said so, and the way out is forward.
		require.True(t, l.replace(started, "mark a migration"))
		l.settle()
		return
	case started < all:
		require.True(t, l.replace(started, ""), "a refused start must leave the release before working")
		require.Equal(t, started, l.roll("", started))
		l.settle()
		l.requireKept(l.loans[0], "fee")
		return
	}
	l.settle()
	l.requireKept(l.loans[0], cmp.Or(c.receipts, "fee"))
	if c.name != "merge two modules" {
		require.Equal(t, scheduled, l.nextScheduledRun())
	}

	l.holdAndLend()
	if started = l.roll("", all); c.final {
		require.Less(t, started, all, "the release before must refuse to start")
		require.True(t, l.replace(started, c.name))
	} else {
		require.Equal(t, all, started)
	}
	if c.waits {
		require.NoError(t, os.Remove(filepath.Join(l.dir, "hold")))
		l.await("no event waits with its reason", func() bool {
			return slices.ContainsFunc(l.nodes, func(n *nodetest.Node) bool {
				return n.CountInOutput("differ in the fields")+n.CountInOutput("waits for an upgrade") > 0
			})
		})
		l.charges()
		require.Equal(t, all, l.roll(c.name, all))
	}
	l.settle()
	if !c.final {
		l.requireKept(l.loans[1], "fee")
	}
}

func programChangeNamed(name string) programChange {
	return programChanges[slices.IndexFunc(programChanges, func(c programChange) bool { return c.name == name })]
}

// TestAcceptedLosses checks that a refusal has the counts and the flag, and what becomes of a waiting event with that flag.
func TestAcceptedLosses(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	refuse := func(t *testing.T, change, names string) *runningLibrary {
		l := newLibrary(t, oneProcess, programChange{})
		l.holdAndLend()
		require.False(t, l.replace(0, change))
		require.Regexp(t, `(?s)\(1 waiting event\).* --accept `+names+"\n", fmt.Sprintf("%s", l.latest))
		require.NoError(t, os.Remove(filepath.Join(l.dir, "hold")))
		return l
	}
	awaitReason := func(l *runningLibrary, reason string) {
		l.await("no event has the reason", func() bool {
			return strings.Contains(string(l.nodes[0].RunCommand("events", "ls", "-o", "json")), reason)
		})
		require.Empty(l.t, l.charges())
	}
	const renamed, fields = "rename an event field", "loan.made:cents,loan.overdue:cents"
	for _, acceptsAllFirst := range []bool{false, true} {
		t.Run(fmt.Sprint("a field, after all: ", acceptsAllFirst), func(t *testing.T) {
			t.Parallel()
			l := refuse(t, renamed, fields)
			if acceptsAllFirst {
				require.True(t, l.replace(0, renamed, "--accept", "all"))
				awaitReason(l, "differ in the fields amount, cents")
			}
			require.True(t, l.replace(0, renamed, "--accept", fields))
			l.nodes[0].AwaitEventsDelivered()
			ledger, err := os.ReadFile(filepath.Join(l.dir, "charges"))
			require.NoError(t, err)
			require.Equal(t, "loan-1 0\n", string(ledger))
			require.True(t, l.replace(0, renamed), "the flag is needed only once")
		})
	}
	t.Run("a handler", func(t *testing.T) {
		t.Parallel()
		l := refuse(t, "remove a subscriber", "loan.made:fee.events")
		require.True(t, l.replace(0, "remove a subscriber", "--accept", "loan.made:fee.events"))
		awaitReason(l, "a release has removed the handler")
	})
}

// TestRenameInTwoReleases follows the recipe of docs/change.md for a request, a reply and an event at once. No loan may fail.
func TestRenameInTwoReleases(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	l := newLibrary(t, mixedNodes, programChange{})
	all, accept := len(l.nodes), "--accept=loan.made:cents,loan.overdue:cents,loan.make.request:cents,loan.make.reply:cents"
	l.holdAndLend()
	l.change.name = "fill both fields"
	l.check()
	require.Equal(t, all, l.roll(l.change.name, all))
	l.change.name = "remove the old field"
	l.check(accept)
	require.Equal(t, all, l.roll(l.change.name, all, accept))
	l.settle()
	l.requireKept(l.loans[0], "fee")

	l.holdAndLend()
	require.Equal(t, all, l.roll("fill both fields", all))
	l.settle()
	l.requireKept(l.loans[1], "fee")
}

func TestCheckOfABackup(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	l := newLibrary(t, oneProcess, programChange{})
	l.settle()
	l.holdAndLend()
	backup := filepath.Join(t.TempDir(), "backup")
	l.nodes[0].RunCommand("backup", "--to", backup)
	require.True(t, l.replace(0, "rename a module"))
	require.NotContains(t, string(l.nodes[0].RunCommand("backup", "--to", backup+"2")), "not in the backup", "the old name has no data any more")
	l.dir = t.TempDir()
	for _, name := range []string{"rename an event field", "fail the second migration", "cut a module", "rename a module"} {
		l.change = programChangeNamed(name)
		l.check("--from", backup)
	}
	command := l.program("").Command("check", "--config", "none", "--data-dir", l.dir)
	require.Error(t, command.Run(), "without data nothing is checked")
	require.Equal(t, exit.Unavailable, command.ProcessState.ExitCode())
}

// TestTimerOfANewTopic checks that the timer fires while the replica that leads lacks its topic.
func TestTimerOfANewTopic(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	l := newStoppedLibrary(t, replicas, programChange{})
	require.True(t, l.replace(0, ""))
	require.True(t, l.lend(l.nodes[0].URL))
	l.nodes[0].AwaitEventsDelivered() // so it leads
	require.True(t, l.replace(1, "add a timer"))
	require.True(t, l.lend(l.nodes[1].URL))
	l.await("the timer has not fired", func() bool { return !strings.Contains(string(l.nodes[1].RunCommand("events", "due")), "loan.billed") })
	require.True(t, l.replace(0, "add a timer"))
	l.settle()
}

// TestKillWhileBoundariesMove kills a node at some moment after it has begun to change its databases. The release before must then have all
// rows or refuse to start, and the new release must have all rows. Moment 0 is a start on an empty database instead.
func TestKillWhileBoundariesMove(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	moments := []int{0, 6}
	if testenv.Proving() {
		moments = []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}
	}
	for layout, unit := range map[string]time.Duration{oneProcess: 200 * time.Microsecond, onePostgresNode: 2 * time.Millisecond} {
		for _, name := range []string{"rename a module", "cut a module", "merge two modules"} {
			for _, moment := range moments {
				t.Run(fmt.Sprint(layout, "/", name, "/", moment), func(t *testing.T) {
					t.Parallel()
					l := newStoppedLibrary(t, layout, programChangeNamed(name))
					if moment > 0 {
						l.killDeployAfter(time.Duration(moment*moment-1) * unit)
					} else {
						l.requests = 1 // the library's trigger reacts to the first loan
					}
					require.True(t, l.replace(0, name), "%s", l.latest)
					l.settle()
					l.requireKept(l.loans[len(l.loans)-1], l.change.receipts)
				})
			}
		}
	}
}

// killDeployAfter runs the first release, kills the start of the changed one, and tries the first release again.
func (l *runningLibrary) killDeployAfter(delay time.Duration) {
	l.t.Helper()
	require.True(l.t, l.replace(0, ""))
	l.settle()
	l.holdAndLend()
	l.nodes[0].Stop()
	l.nodes[0] = nil
	n := l.program(l.change.name).StartWithoutWaiting(l.t, l.dir, append([]string{"--name", "n0"}, l.flags...)...)
	for pace := time.Tick(200 * time.Microsecond); n.CountInOutput("this release changes the program") == 0; <-pace {
		require.True(l.t, n.Running(), "%s", n)
	}
	<-time.After(delay)
	n.Kill()
	if l.replace(0, "") {
		l.settle()
		l.requireKept(l.loans[0], "fee")
	}
}

// TestTrialOfAGigabyte logs how long check and a start take to try migrations on a copy of 1 GB, and how long a request waits meanwhile.
func TestTrialOfAGigabyte(t *testing.T) {
	testenv.LongProof(t)
	const rows = `WITH RECURSIVE ids (id) AS (VALUES (1) UNION ALL SELECT id + 1 FROM ids WHERE id < 4000000) INSERT INTO `
	note := ` SELECT id, '` + strings.Repeat("x", 220) + `' FROM ids`
	for _, layout := range []string{oneProcess, onePostgresNode} {
		l := newLibrary(t, layout, programChangeNamed("fail the second migration"))
		l.nodes[0].Stop()
		if l.nodes[0] = nil; layout == onePostgresNode {
			runSQL(t, l.flags[1], rows+"fee.notes"+note, "CHECKPOINT")
		} else {
			db, err := sql.Open("sqlite", filepath.Join(l.dir, "fee.db"))
			require.NoError(t, err)
			_, err = db.ExecContext(t.Context(), rows+"notes"+note)
			require.NoError(t, errors.Join(err, db.Close()))
		}
		require.True(t, l.replace(0, ""))
		l.settle()
		l.settle()

		began, longest, checked := time.Now(), time.Duration(0), make(chan struct{})
		go func() {
			defer close(checked)
			l.check()
		}()
		for isChecking := true; isChecking; {
			select {
			case <-checked:
				isChecking = false
			case asked := <-time.After(50 * time.Millisecond):
				l.settle()
				longest = max(longest, time.Since(asked))
			}
		}
		t.Logf("%s: check takes %s, and a loan with its charge at most %s", layout, time.Since(began), longest)

		l.nodes[0].Stop()
		l.nodes[0], began = nil, time.Now()
		require.False(t, l.replace(0, l.change.name))
		t.Logf("%s: the trial of a start takes %s", layout, time.Since(began))
	}
}
