//go:build linux

package systemtest

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/storage/steps"
	"holon/transport/runtime/testkit/testenv"
)

// TestNodeOfRelease05IsRefused starts the current program beside release 0.5, and after it. Its runs of flows must then finish.
func TestNodeOfRelease05IsRefused(t *testing.T) {
	testenv.Deep(t)
	old := flowProgramWithoutPages(t)
	current := currentFlowProgram(t)
	t.Parallel()
	s := newScriptSystem(t, "PostgreSQL", old)
	early := s.startNode("--name", "early")
	s.post("long", "start", manySteps+"await")
	s.awaitStatus("long", steps.Waiting)

	s.program.Path = current
	require.Regexp(t, "stop the nodes of holon 0.5 or earlier first: .* early", s.refusedStart())

	early.Kill()
	s.startNode("--name", "early")
	s.finishPagedRun("long")

	s.program.Path = old
	require.Contains(t, s.refusedStart(), "needs_holon_06_or_later")
}

// refusedStart returns the output of a node that must fail to start, in a data dir of its own.
func (s *scriptSystem) refusedStart() string {
	s.t.Helper()
	node := s.program.StartWithoutWaiting(s.t, s.t.TempDir(), s.withDatabase()...)
	require.NotZero(s.t, node.Wait())
	return node.FinalOutput()
}

// TestConnectionOfRelease05IsRefused checks the refusal by the handshake, because nodes on SQLite share no database.
func TestConnectionOfRelease05IsRefused(t *testing.T) {
	testenv.Deep(t)
	old := buildRelease(t, "0.5")
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir, "-m", "user")
	early := startBinary(t, old, dir, "--name", "early", "-m", "gateway", "--join", node.GossipAddr())
	client := &apiClient{t: t, url: early.URL}
	client.expect(http.StatusServiceUnavailable, "POST", "/users", `{"name":"Ada","email":"ada@example.com","password":"correct horse"}`)
	node.AwaitOutput("node early runs holon 0.5 or earlier")
}

// TestRunParkedByRelease05GoesOn lets 0.5 park a run that 0.6 has stored in a placeholder, and then upgrades past 0.6.
func TestRunParkedByRelease05GoesOn(t *testing.T) {
	testenv.Deep(t)
	old := flowProgramWithoutPages(t)
	withPlaceholders := buildTestProgram(t, "0.6", "flowprogram", "Program(%q).Main()")
	current := currentFlowProgram(t)
	t.Parallel()
	s := newScriptSystem(t, "SQLite", withPlaceholders)
	restartWith := func(release string) {
		s.node.Stop()
		s.program.Path = release
		s.startNode()
	}
	s.startNode()
	s.startPagedRun("paged", "await")

	restartWith(old)
	s.post("paged", "signal", "last")
	s.awaitStatus("paged", steps.Parked)

	restartWith(current)
	s.awaitEnd("paged", manySteps+"last")
}
