//go:build linux

package systemtest

import (
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// startDemoOnTerminal starts holon demo on its own pseudo-terminal.
func startDemoOnTerminal(t *testing.T) *demoProcess {
	t.Helper()
	// Under nohup the demo would inherit that SIGHUP is ignored, unless this process has a handler. signal.Ignored cannot tell: it is
	// false once a node has run in this process.
	hangUps := make(chan os.Signal, 1)
	signal.Notify(hangUps, syscall.SIGHUP)
	defer signal.Stop(hangUps)
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	require.NoError(t, err)
	require.NoError(t, unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	terminal, err := os.OpenFile("/dev/pts/"+strconv.Itoa(n), os.O_RDWR|syscall.O_NOCTTY, 0)
	require.NoError(t, err)
	var seen sync.WaitGroup
	t.Cleanup(func() {
		_ = master.Close() // the test may have closed it
		seen.Wait()
	})
	d := startDemo(t, func(c *exec.Cmd) (*process, io.WriteCloser) {
		c.Stdin, c.Stdout, c.Stderr = terminal, terminal, terminal
		c.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
		p := spawn(t, c)
		seen.Go(func() { _, _ = io.Copy(p.OutputWriter(), master) }) // it ends with the terminal
		return p, master
	})
	require.NoError(t, terminal.Close())
	return d
}

// TestDemoOnATerminal checks that the demo reacts to single keys without Enter, and stops cleanly on Ctrl-C.
func TestDemoOnATerminal(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	d := startDemoOnTerminal(t)
	require.Len(t, d.nodes(), 3)
	d.press("k")
	d.AwaitOutput("node order has ended (signal: killed)")
	d.press("r")
	d.AwaitOutput("node order is back")
	d.press("\x03") // Ctrl-C
	require.Equal(t, exit.OK, d.Wait(), "%s", d)
	d.AwaitOutput("none lost, none doubled")
	d.requireCleanedUp()
}

// TestDemoWhoseTerminalEnds checks that the demo cleans up when its terminal is closed.
func TestDemoWhoseTerminalEnds(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	d := startDemoOnTerminal(t)
	require.Len(t, d.nodes(), 3)
	require.NoError(t, d.keys.Close())
	d.requireCleanedUp()
}
