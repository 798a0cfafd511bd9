package pebble

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// build makes the binary that users have.
func build(t *testing.T) string {
	t.Helper()
	if built := os.Getenv("HOLON_TEST_BINARY"); built != "" {
		return built
	}
	binary := filepath.Join(t.TempDir(), "holon")
	c := exec.CommandContext(t.Context(), "go", "build", "-C", filepath.Join("..", "..", "..", "..", ".."), "-o", binary, "./cmd/holon")
	out, err := c.CombinedOutput()
	require.NoError(t, err, string(out))
	return binary
}

// node is a process of holon.
type node struct {
	t       *testing.T
	command *exec.Cmd
	at      struct{ HTTP, Gossip string }
	// ended is closed when its log has ended.
	ended chan struct{}
}

// run starts a node and returns when it is ready.
func run(t *testing.T, binary string, args ...string) *node {
	t.Helper()
	free := []string{"run", "--http-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0", "--node-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0"}
	n := &node{t: t, command: exec.Command(binary, append(free, args...)...), ended: make(chan struct{})}
	log, err := n.command.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, n.command.Start())
	t.Cleanup(n.kill)
	ready := make(chan struct{})
	go func() {
		defer close(n.ended)
		for lines := bufio.NewScanner(log); lines.Scan(); {
			_, _ = t.Output().Write(append(lines.Bytes(), '\n'))
			var line struct {
				Msg       string
				Addresses struct{ HTTP, Gossip string }
			}
			if json.Unmarshal(lines.Bytes(), &line) == nil && line.Msg == "node ready" {
				n.at = line.Addresses
				close(ready)
			}
		}
	}()
	select {
	case <-ready:
	case <-n.ended:
		require.Fail(t, "the node has ended")
	}
	return n
}

// kill ends the process without a word.
func (n *node) kill() {
	if n.command.ProcessState == nil {
		_ = n.command.Process.Kill() // it may have ended
		<-n.ended
		_ = n.command.Wait() // it was killed
	}
}
