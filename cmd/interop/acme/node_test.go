package acme_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var built = os.Getenv("HOLON_TEST_BINARY")

// TestMain makes the binary that users have.
func TestMain(m *testing.M) {
	// Pebble checks a proof at once, and wants one for each order.
	if err := errors.Join(os.Setenv("PEBBLE_VA_NOSLEEP", "1"), os.Setenv("PEBBLE_AUTHZREUSE", "0")); err != nil {
		panic(err)
	}
	// The tests mostly wait for Pebble and for the gateways' rounds, so all run at once.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	if built == "" {
		dir, err := os.MkdirTemp("", "holon")
		if err != nil {
			panic(err)
		}
		defer func() { _ = os.RemoveAll(dir) }()
		built = filepath.Join(dir, "holon")
		if out, err := exec.Command("go", "build", "-C", filepath.Join("..", "..", ".."), "-o", built, "./cmd/holon").CombinedOutput(); err != nil {
			panic(string(out))
		}
	}
	m.Run()
}

type addresses struct {
	HTTP, Gossip string
	Redirect     string `json:"http.redirect"`
}

// node is a process of holon.
type node struct {
	t       *testing.T
	command *exec.Cmd
	at      addresses
	// ended is closed when its log has ended.
	ended chan struct{}

	mu  sync.Mutex
	log strings.Builder
}

// logs waits until the log has a text.
func (n *node) logs(text string) {
	n.t.Helper()
	require.Eventually(n.t, func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return strings.Contains(n.log.String(), text)
	}, time.Minute, 20*time.Millisecond, text)
}

// run starts a node and returns when it is ready.
func run(t *testing.T, args ...string) *node {
	t.Helper()
	free := []string{"run", "--http-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0", "--node-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0"}
	n := &node{t: t, command: exec.Command(built, append(free, args...)...), ended: make(chan struct{})}
	log, err := n.command.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, n.command.Start())
	t.Cleanup(n.kill)
	ready := make(chan struct{})
	go func() {
		defer close(n.ended)
		for lines := bufio.NewScanner(log); lines.Scan(); {
			_, _ = t.Output().Write(append(lines.Bytes(), '\n'))
			n.mu.Lock()
			n.log.Write(lines.Bytes())
			n.mu.Unlock()
			var line struct {
				Msg       string
				Addresses addresses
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

// hangUp makes the gateway order what is due at once.
func (n *node) hangUp() {
	_ = n.command.Process.Signal(syscall.SIGHUP) // a node that has ended fails the next check
}

// kill ends the process without a word.
func (n *node) kill() {
	if n.command.ProcessState == nil {
		_ = n.command.Process.Kill() // it may have ended
		<-n.ended
		_ = n.command.Wait() // it was killed
	}
}
