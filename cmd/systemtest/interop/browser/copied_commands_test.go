package browser

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// runCopiedCommands runs each command that the page offers for copying, in a shell in an empty folder. It returns their output.
func (b *tab) runCopiedCommands() string {
	b.t.Helper()
	var all strings.Builder
	for _, line := range evalJS[[]string](b, "[...document.querySelectorAll('.command:has(button) code')].map(c => c.textContent)") {
		shell := exec.CommandContext(b.t.Context(), "sh", "-c", line)
		shell.Dir, shell.Env = b.t.TempDir(), append(nodetest.CleanEnv(), "DISPLAY=", "WAYLAND_DISPLAY=")
		out, err := shell.CombinedOutput()
		require.NoError(b.t, err, "%s\n%s", line, out)
		all.Write(out)
	}
	return all.String()
}

// TestCopiedCommandsInTheSplitDemo runs the commands of the demo, whose binary is not on PATH and whose nodes each have a data dir. It
// also checks the map's arrows after the real split.
func TestCopiedCommandsInTheSplitDemo(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	cmd := holonProgram(t).Command("demo", "--split", "--rate", "10")
	cmd.Env = append(cmd.Env, "TMPDIR="+t.TempDir())
	keys, err := cmd.StdinPipe()
	require.NoError(t, err)
	demo := nodetest.StartProcess(t, cmd)
	console := demo.AwaitOutputMatch(`(http://\S+/console/)#code=`)[1]
	b := newTab(t, 1280, false)
	b.open(console)
	b.awaitText("aside", "gateway → order")
	_, err = keys.Write([]byte("s"))
	require.NoError(t, err)
	b.awaitText("[data-chip='c/user']", "data")
	b.awaitAbsent("[data-chip='a/user']")
	require.Empty(t, evalJS[[]string](b, layoutFaultsJS))
	b.saveScreenshot("demo-split")

	evalJS[any](b, "location.hash = '#/meter'")
	b.awaitText(".command", " meter")
	require.Contains(t, b.runCopiedCommands(), "POST /orders")
	evalJS[any](b, "location.hash = '#/nodes?node=b'")
	b.awaitText(".command", "/b Copy") // the page has learned the data dir of node b
	out := b.runCopiedCommands()
	require.Contains(t, out, "backup-b-")
	require.Contains(t, out, console+"#code=")
	demo.Signal(os.Interrupt)
	require.Zero(t, demo.Wait())
}

// TestCommandsAndTextsFromTheNode checks how the page completes commands, finds them in hints, and shows controls of text direction.
func TestCommandsAndTextsFromTheNode(t *testing.T) {
	t.Parallel()
	p := threeNodeMap()
	s := startFakeAdmin(t, p, object{"/cluster": object{"nodes": []object{
		{"node": "far", "address": "192.0.2.1:7947", "status": object{"data_dir": "data", "absolute_data_dir": "/my data"}},
	}}})
	own := " --data-dir " + s.realNode.Dir
	want := []string{}
	for _, row := range []struct{ text, command, want string }{
		{"", "holon console", "console --node plain" + own + " Copy"},
		{"", "holon openapi", "openapi Copy"},
		{"", "holon requests 1 --node far", "requests 1 --node far --data-dir '/my data' Copy on the machine of node far"},
		{"", "holon run -m order --data-dir './my data'", "run -m order" + own + " Copy"},
		{"", "holon run -m order --data-dir /other", "run -m order --data-dir /other Copy"},
		{"", "holon run -m order --data-dir DIR", "holon run -m order --data-dir DIR"},
		{"holon members lists the nodes", "", "members" + own + " Copy lists the nodes"},
		{"it is stuck → holon move order --to b", "", "it is stuck → move order --to b" + own + " Copy"},
		{"no such user: holon members; id", "", "no such user: holon members; id"},
		{"no such user: holon events drop", "", "no such user: holon events drop"},
		{"no such user: \u202eadA", "", "no such user: [U+202E]adA"},
	} {
		p.Problems, want = append(p.Problems, mapProblem{Text: row.text, Command: row.command}), append(want, row.want)
	}
	s.setMap(p)
	b := newTab(t, 1280, false)
	b.open(s.URL + "/console/")
	b.awaitText(".verdict", "on the machine of node far")
	require.Equal(t, want, evalJS[[]string](b, fmt.Sprintf(
		`[...document.querySelectorAll('.verdict p')].map(p => p.innerText.replace(%q, '').replace(/\s+/g, ' ').trim())`, holonProgram(t).Path+" ")))
}
