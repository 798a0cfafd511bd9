package systemtest

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// TestDemo checks that no request of the demo fails when one node is killed, one is drained from the console, and one hangs at the
// end.
func TestDemo(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	d := startPipedDemo(t)
	first := d.nodes()
	require.Len(t, first, 3)
	d.Signal(syscall.SIGPIPE) // as from a write to a killed node: the demo goes on
	d.press("k")
	d.AwaitOutput("node order has ended (signal: killed)")
	d.press("r")
	d.AwaitOutput("node order is back")
	require.NotEqual(t, first["order"], d.nodes()["order"])

	page := d.console()
	require.Contains(t, string(page.expect(200, "GET", "/requests", "").body), `"status": 20`, "the demo keeps all requests")
	page.expect(200, "POST", "/drain", `{"node":"user"}`, "Sec-Fetch-Site", "same-origin")
	d.AwaitOutput("node user has ended (exit status 0)")
	d.AwaitOutput("node user is back") // without a key press

	require.NoError(t, syscall.Kill(d.nodes()["edge"], syscall.SIGSTOP))
	d.Signal(os.Interrupt)
	require.Equal(t, exit.OK, d.Wait(), "%s", d)
	d.AwaitOutput("; 0 failed", "none lost, none doubled")
	d.requireCleanedUp()
}

// TestDemoThatIsKilled checks that a killed demo leaves no files and no nodes, not even a frozen one.
func TestDemoThatIsKilled(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	d := startPipedDemo(t)
	require.Len(t, d.nodes(), 3)
	require.NoError(t, syscall.Kill(d.nodes()["order"], syscall.SIGSTOP))
	d.Kill()
	d.awaitNodesGone()
	require.Eventually(t, func() bool {
		left, err := os.ReadDir(d.tmp)
		return err == nil && len(left) == 0
	}, time.Minute, 10*time.Millisecond, "files are left")
}

// TestDemoThatSplits checks that no request of holon demo --split fails while modules move out, a node is killed, and the modules move
// back.
func TestDemoThatSplits(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	d := startPipedDemo(t, "--split")
	require.Len(t, d.nodes(), 1)
	d.press("s")
	d.AwaitOutput("three processes serve now")
	require.Len(t, d.nodes(), 3)
	require.FileExists(t, filepath.Join(d.dir(), "c", "user.db"))
	d.press("k")
	d.AwaitOutput("node b has ended (signal: killed)")
	d.press("r")
	d.AwaitOutput("node b is back")
	d.nodes()
	d.press("m")
	d.AwaitOutput("one process serves everything")
	require.NoFileExists(t, filepath.Join(d.dir(), "c", "user.db"))

	d.Signal(os.Interrupt)
	require.Equal(t, exit.OK, d.Wait(), "%s", d)
	require.Regexp(t, `; 0 failed\n.*none lost, none doubled\nthe longest wait for an answer was [\d.]+m?s`, d.FinalOutput())
	d.requireCleanedUp()
}
