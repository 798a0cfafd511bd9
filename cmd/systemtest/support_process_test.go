package systemtest

import (
	"bytes"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// process is a running node or command, with its test. Other files add methods to it.
type process struct {
	*nodetest.Node
	t testing.TB
}

// start runs a node of the tested program, and waits until it has started.
func start(t testing.TB, dir string, args ...string) *process {
	t.Helper()
	return startBinary(t, binary, dir, args...)
}

// startBinary is start for another program or release.
func startBinary(t testing.TB, path, dir string, args ...string) *process {
	t.Helper()
	return startProgram(t, nodetest.Program{Path: path}, dir, args...)
}

// startProgram is start for a program with its own environment or command line.
func startProgram(t testing.TB, p nodetest.Program, dir string, args ...string) *process {
	t.Helper()
	return &process{p.Start(t, dir, args...), t}
}

// startWithEnv is start with more environment variables.
func startWithEnv(t testing.TB, env []string, dir string, args ...string) *process {
	t.Helper()
	return startProgram(t, nodetest.Program{Path: binary, Env: env}, dir, args...)
}

// startGroups starts a node for each list of modules, all in one data dir.
func startGroups(t *testing.T, path string, groups []string, args ...string) (nodes []*process) {
	t.Helper()
	for _, n := range (nodetest.Program{Path: path}).StartCluster(t, t.TempDir(), groups, args...) {
		nodes = append(nodes, &process{n, t})
	}
	return nodes
}

// launch runs a node of the tested program, and does not wait for it.
func launch(t testing.TB, dir string, args ...string) *process {
	t.Helper()
	return launchWith(t, dir, nil, args...)
}

// launchWith is launch with a change to the command before it runs.
func launchWith(t testing.TB, dir string, change func(*exec.Cmd), args ...string) *process {
	t.Helper()
	return &process{nodetest.Program{Path: binary, Prepare: change}.StartWithoutWaiting(t, dir, args...), t}
}

// spawn starts any command.
func spawn(t testing.TB, cmd *exec.Cmd) *process {
	t.Helper()
	return &process{nodetest.StartProcess(t, cmd), t}
}

// runBinary runs a command that must succeed, and returns its standard output.
func runBinary(t testing.TB, path string, args ...string) []byte {
	t.Helper()
	return nodetest.Program{Path: path}.Run(t, args...)
}

// lockedBuffer is a buffer that a test may read while a command still writes to it.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// metrics returns the text of /metrics.
func (p *process) metrics() string {
	p.t.Helper()
	return string((&apiClient{t: p.t, url: "http://" + p.Admin}).expect(200, "GET", "/metrics", "").body)
}

// series returns the values of /metrics, by name and labels as they are written there.
func (p *process) series() map[string]float64 {
	p.t.Helper()
	all := make(map[string]float64)
	for line := range strings.Lines(p.metrics()) {
		if at := strings.LastIndexByte(line, ' '); line[0] != '#' {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[at:]), 64)
			require.NoError(p.t, err, line)
			all[line[:at]] = value
		}
	}
	return all
}

// parseMetric returns the value of a metric without labels.
func parseMetric(t *testing.T, metrics, name string) float64 {
	t.Helper()
	found := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindStringSubmatch(metrics)
	require.Len(t, found, 2, name)
	value, err := strconv.ParseFloat(found[1], 64)
	require.NoError(t, err)
	return value
}
