package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// node is a process of holon, of the ledger or of the peer. The peer has no admin port.
type node struct {
	cmd                 *exec.Cmd
	log                 string
	ended               chan struct{}
	http, admin, gossip string
}

// command runs a program without the settings that a developer has made for nodes of their own.
func command(binary string, args ...string) *exec.Cmd {
	c := exec.Command(binary, args...)
	c.Env = slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "HOLON_") })
	return c
}

func run(t testing.TB, binary string, args ...string) {
	t.Helper()
	out, err := command(binary, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// launch starts a process and returns when ready says so.
func launch(t testing.TB, c *exec.Cmd, ready func(*node) bool) *node {
	log, err := os.CreateTemp(t.TempDir(), "log")
	require.NoError(t, err)
	defer log.Close()
	n := &node{cmd: c, log: log.Name(), ended: make(chan struct{})}
	c.Stdout, c.Stderr = log, log
	require.NoError(t, c.Start())
	go func() {
		defer close(n.ended)
		_ = c.Wait() // a signal ends it
	}()
	t.Cleanup(func() {
		n.stop(syscall.SIGKILL)
		if t.Failed() {
			out := n.output()
			t.Logf("%s\n%s", c, out[max(0, len(out)-4000):])
		}
	})
	await(t, "a node to be ready", time.Minute, func() bool {
		select {
		case <-n.ended:
			require.FailNow(t, "a node ended at its start")
		default:
		}
		return ready(n)
	})
	return n
}

func (n *node) stop(signal syscall.Signal) {
	_ = n.cmd.Process.Signal(signal) // it may have ended already
	<-n.ended
}

func (n *node) output() string {
	out, _ := os.ReadFile(n.log) // empty says the same
	return string(out)
}

// startNodes starts a cluster in which each node runs all modules of a program. The nodes are called n0, n1 and so on.
func startNodes(t testing.TB, binary, dir string, count int, args ...string) (nodes []*node) {
	for i := range count {
		name := fmt.Sprint("n", i)
		c := command(binary, append([]string{"run", "--config", "none", "--data-dir", dir, "--name", name, "--http-addr", "127.0.0.1:0",
			"--admin-addr", "127.0.0.1:0", "--node-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0"}, args...)...)
		if i > 0 {
			c.Args = append(c.Args, "--join", nodes[0].gossip)
		}
		nodes = append(nodes, launch(t, c, func(n *node) bool { return n.ready(filepath.Join(dir, "nodes", name, "node.json")) }))
	}
	return nodes
}

// ready learns the node's addresses from its record in the data dir and from its admin port.
func (n *node) ready(recordFile string) bool {
	var record struct {
		Admin string
		PID   int
	}
	if raw, err := os.ReadFile(recordFile); err != nil || json.Unmarshal(raw, &record) != nil || record.PID != n.cmd.Process.Pid {
		return false
	}
	var status struct {
		Ready     bool
		Addresses map[string]string
	}
	n.admin = record.Admin
	if raw, err := n.get("/status"); err != nil || json.Unmarshal(raw, &status) != nil {
		return false
	}
	n.http, n.gossip = status.Addresses["http"], status.Addresses["gossip"]
	return status.Ready
}

// get returns a page of the admin port.
func (n *node) get(path string) ([]byte, error) {
	r, err := http.NewRequest(http.MethodGet, "http://"+n.admin+path, nil)
	if err != nil {
		return nil, err
	}
	r.Close = true
	r.Header.Set("Accept-Encoding", "identity")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return io.ReadAll(response.Body)
}

// scrape returns the sum of each series over the nodes, by its name with labels and by its name alone.
func scrape(t testing.TB, nodes []*node) figures {
	sums := make(figures)
	for _, n := range nodes {
		if n.admin == "" {
			continue
		}
		page, err := n.get("/metrics")
		require.NoError(t, err)
		for line := range strings.Lines(string(page)) {
			if strings.HasPrefix(line, "#") {
				continue
			}
			blank := strings.LastIndexByte(line, ' ')
			value, err := strconv.ParseFloat(strings.TrimSpace(line[blank:]), 64)
			require.NoError(t, err, line)
			sums[line[:blank]] += value
			if name, _, labelled := strings.Cut(line, "{"); labelled {
				sums[name] += value
			}
		}
	}
	return sums
}
