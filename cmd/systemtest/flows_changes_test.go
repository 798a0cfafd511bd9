//go:build linux

package systemtest

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/deploy/release"
	"holon/modules/storage/steps"
	"holon/transport/runtime/testkit/testenv"
)

func TestFlowChangesAreChecked(t *testing.T) {
	testenv.LongProof(t)
	beginFlowTest(t)
	twoAtATime(t, flowEngines, func(t *testing.T, engine string) {
		s := newFlowShop(t, engine)
		s.start()
		s.finish(s.place(flowOrder{"paid", "after ship"})...)
		// The first run has not reached the step that is renamed.
		open := s.place(flowOrder{"paid", "before reserve"}, flowOrder{"paid", "before charge"}, flowOrder{"paid", "await"},
			flowOrder{"unpaid", "before refund"})
		checkAll := func() {
			require.Empty(t, checkFlowChange(s, ""))
			require.Equal(t, map[string]int{"checkout.buy:steps": 3}, checkFlowChange(s, "rename a step"))
			require.Subset(t, checkFlowChange(s, "remove the flow"), map[string]int{"checkout.buy": 4})
		}
		arrivals := s.arrivalCounts()
		checkAll()
		s.kill(s.gateway)
		stored := storedFlowData(s)
		checkAll()
		require.Equal(t, stored, storedFlowData(s), "check has changed the data")

		refused := changedFlowShop(s, "remove the flow").StartWithoutWaiting(t, s.dir, s.withDatabase()...)
		require.Equal(t, exit.Corrupt, refused.Wait())
		refused.AwaitOutput("the flow is gone")
		require.Equal(t, arrivals, s.arrivalCounts(), "a step was called")

		s.start()
		s.finish(open...)
		s.gateway.AwaitEventsDelivered()
		require.Empty(t, checkFlowChange(s, "rename a step"))
		s.gateway.Stop()
		changedFlowShop(s, "remove the flow").Start(t, s.dir, s.withDatabase()...)
	})
}

// The check first reads the data of release 0.5, which lacks the table of pages, and then that of the current release.
func TestFlowVersionsAreChecked(t *testing.T) {
	testenv.Deep(t)
	old := flowProgramWithoutPages(t)
	current := currentFlowProgram(t)
	t.Parallel()
	twoAtATime(t, flowEngines, func(t *testing.T, engine string) {
		addedStep := map[string]int{}
		if engine == "PostgreSQL" { // only there can an older replica get a new run
			addedStep["work.script:version"] = 0
		}
		s := newScriptSystem(t, engine, old)
		s.startNode()
		s.post("old-done", "start", "last")
		s.awaitEnd("old-done", "last")
		s.post("old-open", "start", manySteps+"await")
		s.awaitStatus("old-open", steps.Waiting)

		s.node.Stop()
		s.program.Path = current
		require.Empty(t, checkScriptChange(s, 0, ""))
		require.Equal(t, map[string]int{"work.script:steps": 1}, checkScriptChange(s, 0, "rename a step"))
		require.Equal(t, addedStep, checkScriptChange(s, 0, "add a step"))

		s.program.Env = append(s.program.Env, "FLOW_VERSION=1")
		s.startNode()
		s.startPagedRun("done", "await")
		s.finishPagedRun("done")
		s.startPagedRun("open", "await")
		s.post("noted", "start", "await # urgent")
		s.awaitStatus("noted", steps.Waiting)

		require.Empty(t, checkScriptChange(s, 1, ""))
		require.Equal(t, map[string]int{"work.script:steps": 2}, checkScriptChange(s, 1, "rename a step"))
		require.Equal(t, map[string]int{"work.script:waits": 2}, checkScriptChange(s, 0, ""))
		require.Equal(t, map[string]int{"work.script:waits": 1}, checkScriptChange(s, 1, "remove the note"))
		require.Empty(t, checkScriptChange(s, 2, "remove the note"))
		require.Equal(t, addedStep, checkScriptChange(s, 1, "add a step"))
		require.Empty(t, checkScriptChange(s, 2, "add a step"))

		s.requireEffects("done", manySteps+"last")
		s.finishPagedRun("open")
	})
}

func changedFlowShop(s *flowShop, change string) nodetest.Program {
	return nodetest.Program{Path: s.program.Path, Env: append(slices.Clip(s.program.Env), "CHECKOUT_CHANGE="+change)}
}

// checkFlowChange runs the check of a changed program, and returns the number of runs for each finding that fails it.
func checkFlowChange(s *flowShop, change string) map[string]int {
	s.t.Helper()
	return failingFindings(s.t, changedFlowShop(s, change), s.withDatabase("--data-dir", s.dir))
}

// checkScriptChange is checkFlowChange for testdata/flowprogram, whose flow gets the given Version.
func checkScriptChange(s *scriptSystem, version int, change string) map[string]int {
	s.t.Helper()
	changed := s.program
	changed.Env = append(slices.Clip(changed.Env), fmt.Sprint("FLOW_VERSION=", version), "FLOW_CHANGE="+change)
	return failingFindings(s.t, changed, s.withDatabase("--data-dir", s.dir))
}

func failingFindings(t *testing.T, p nodetest.Program, flags []string) map[string]int {
	t.Helper()
	var log lockedBuffer
	command := p.Command(append([]string{"check", "-o", "json", "--config", "none"}, flags...)...)
	command.Stderr = &log
	out, _ := command.Output() // the exit code is checked below
	var report release.Report
	require.NoError(t, json.Unmarshal(out, &report), "%s", &log)
	runs := make(map[string]int)
	for _, f := range report.Findings {
		if f.Fails() {
			runs[f.Name] += f.Runs
		}
	}
	require.Equal(t, min(len(runs), 1), command.ProcessState.ExitCode(), "%s%s", out, &log)
	return runs
}

// storedFlowData returns a dump of the shop's database, or the hashes of its SQLite files.
func storedFlowData(s *flowShop) string {
	s.t.Helper()
	if s.database != "" {
		requireTools(s.t, "pg_dump")
		randomKey := regexp.MustCompile(`(?m)^\\(un)?restrict .*`)
		return randomKey.ReplaceAllString(string(runBinary(s.t, "pg_dump", s.database)), "")
	}
	var hashes strings.Builder
	require.NoError(s.t, filepath.WalkDir(s.dir, func(path string, _ fs.DirEntry, err error) error {
		if ext := filepath.Ext(path); err != nil || ext != ".db" && ext != ".db-wal" {
			return err
		}
		data, err := os.ReadFile(path)
		fmt.Fprintf(&hashes, "%s %x\n", path, sha256.Sum256(data))
		return err
	}))
	require.Contains(s.t, hashes.String(), "checkout.db")
	return hashes.String()
}
