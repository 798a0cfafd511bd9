package broker_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// cluster is the test program, on one node with SQLite or on several with PostgreSQL. Each node runs all modules.
type cluster struct {
	program       nodetest.Program
	dir           string
	database      string
	nodes         []*programNode
	client        *http.Client
	nextNodeIndex atomic.Int64
}

// programNode is a node of the cluster. It keeps its ports across restarts.
type programNode struct {
	name, http, admin, node, gossip string
	process                         *nodetest.Node
}

// newCluster prepares a cluster without starting it. An empty database means SQLite.
func newCluster(t testing.TB, database string, nodes int) *cluster {
	return newClusterOf(t, "program", database, nodes)
}

// newClusterOf is like newCluster, for any holon program of childPrograms.
func newClusterOf(t testing.TB, program, database string, nodes int) *cluster {
	c := &cluster{dir: t.TempDir(), database: database, client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 128}}}
	t.Cleanup(c.client.CloseIdleConnections)
	child := childCommand(t, program, "HOLON_CONFIG="+c.configFile())
	c.program = nodetest.Program{Path: child.Path, Env: child.Env, Prepare: func(cmd *exec.Cmd) { cmd.ExtraFiles = child.ExtraFiles }}
	for i := range nodes {
		c.nodes = append(c.nodes, &programNode{name: fmt.Sprint("n", i),
			http: nodetest.ReserveAddr(t), admin: nodetest.ReserveAddr(t), node: nodetest.ReserveAddr(t), gossip: nodetest.ReserveAddr(t)})
	}
	return c
}

// start writes the configuration file, and returns when all nodes are ready.
func (c *cluster) start(t testing.TB, settings string) {
	settings += fmt.Sprintf("data: {dir: %q}\ndatabase: %q\nlog: {level: warn}\n", c.dataDir(), c.database)
	require.NoError(t, os.WriteFile(c.configFile(), []byte(settings), 0o600))
	c.program.Run(t, "config", "validate")
	for _, n := range c.nodes {
		c.startNode(t, n)
	}
}

// startNode starts a node, which joins the nodes that were started before.
func (c *cluster) startNode(t testing.TB, n *programNode) {
	var join []string
	for _, other := range c.nodes {
		if other != n && other.process != nil {
			join = append(join, other.gossip)
		}
	}
	n.process = c.program.StartWithoutWaiting(t, c.dataDir(), "--config", c.configFile(), "--name", n.name, "--http-addr", n.http, "--admin-addr", n.admin,
		"--node-addr", n.node, "--gossip-addr", n.gossip, "--join", strings.Join(join, ","))
	n.process.AwaitReady()
}

func (c *cluster) configFile() string { return filepath.Join(c.dir, "holon.yaml") }
func (c *cluster) dataDir() string    { return filepath.Join(c.dir, "data") }

// nextNode returns the nodes in round-robin order.
func (c *cluster) nextNode() *programNode { return c.nodes[int(c.nextNodeIndex.Add(1))%len(c.nodes)] }

// eventsReport is the JSON output of the `events` commands.
type eventsReport struct {
	Count   int
	Backlog []backlogRow
	Items   []deliveryRow
}

type backlogRow struct {
	Subscriber   string
	Open, Parked int
}

type deliveryRow struct {
	ID, Key, State, Reason, Cause string
	Version                       int64
	Attempts                      int
}

func (c *cluster) runEventsCommand(t testing.TB, args ...string) (r eventsReport) {
	t.Helper()
	out := c.program.Run(t, append(append([]string{"events"}, args...), "--node", c.nextNode().name, "-o", "json")...)
	require.NoError(t, json.Unmarshal(out, &r), "%s", out)
	return r
}

// deliveries returns the same list as `events ls`, newest first. It uses the admin port, and so is cheap enough for polling.
func (c *cluster) deliveries(t testing.TB, filter url.Values) []deliveryRow {
	t.Helper()
	var r eventsReport
	require.NoError(t, c.get(t.Context(), c.nextNode().admin+"/events?"+filter.Encode(), &r))
	return r.Items
}

// countOpenDeliveries returns the number of a subscriber's open deliveries.
func (c *cluster) countOpenDeliveries(t testing.TB, subscriber string) (n int) {
	t.Helper()
	var backlog struct{ Items []backlogRow }
	require.NoError(t, c.get(t.Context(), c.nextNode().admin+"/events/backlog", &backlog))
	for _, b := range backlog.Items {
		if b.Subscriber == subscriber {
			n += b.Open
		}
	}
	return n
}

// awaitZero waits until count returns 0.
func awaitZero(t testing.TB, what string, count func() int) {
	t.Helper()
	await(t, "the last of the "+what, func() error {
		n := count()
		return errorUnless(n == 0, "%d are left", n)
	})
}

// sumMetric sums a metric over all nodes. It includes only the series whose name and labels contain value.
func (c *cluster) sumMetric(t testing.TB, name, value string) (sum float64) {
	t.Helper()
	for _, n := range c.nodes {
		var page []byte
		require.NoError(t, c.get(t.Context(), n.admin+"/metrics", &page))
		for line := range strings.Lines(string(page)) {
			if series, number, _ := strings.Cut(line, " "); strings.HasPrefix(series+"{", name+"{") && strings.Contains(series, value) {
				var f float64
				_, err := fmt.Sscan(number, &f)
				require.NoError(t, err, line)
				sum += f
			}
		}
	}
	return sum
}

// publish publishes an event for each change, all in one transaction.
func (c *cluster) publish(t testing.TB, topic string, changes ...change) {
	t.Helper()
	require.NoError(t, c.postPublishRequest(t.Context(), publishRequest{ID: uuid.New().String(), Topic: topic, Changes: changes}))
}

func (c *cluster) postPublishRequest(ctx context.Context, a publishRequest) error {
	body, err := json.Marshal(a)
	if err != nil {
		return err
	}
	return c.do(ctx, http.MethodPost, c.nextNode().http+"/till/publish", nil, body, nil)
}

// verifyEffects returns an error unless the module till has recorded exactly the wanted history for the keys with a prefix.
func (c *cluster) verifyEffects(ctx context.Context, prefix string, want history) error {
	var got history
	if err := c.get(ctx, c.nextNode().http+"/till/effects?prefix="+prefix, &got); err != nil {
		return err
	}
	return want.diff(got)
}

// countEffects returns the number of effects that a module has recorded for the keys with a prefix.
func (c *cluster) countEffects(ctx context.Context, module, prefix string) (n int, err error) {
	err = c.get(ctx, c.nextNode().http+"/"+module+"/count?prefix="+prefix, &n)
	return n, err
}

func (c *cluster) get(ctx context.Context, address string, out any) error {
	return c.do(ctx, http.MethodGet, address, nil, nil, out)
}

// do sends a request, and returns an error unless the status is 2xx. If out is a *[]byte, it receives the raw body; otherwise the body
// is decoded as JSON.
func (c *cluster) do(ctx context.Context, method, address string, header http.Header, body []byte, out any) error {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+address, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if header != nil {
		r.Header = header
	}
	response, err := c.client.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s: %s: %s", method, address, response.Status, text)
	}
	switch out := out.(type) {
	case nil:
		return nil
	case *[]byte:
		*out = text
		return nil
	default:
		return json.Unmarshal(text, out)
	}
}

// awaitTimeout ends a test that hangs.
const awaitTimeout = 2 * time.Minute

// await calls check until it returns nil, and fails with its last error. The pauses grow, so that a long wait costs little.
func await(t testing.TB, what string, check func() error) {
	t.Helper()
	for began := time.Now(); ; {
		err := check()
		if err == nil {
			return
		}
		if time.Since(began) > awaitTimeout {
			require.NoError(t, err, "timed out waiting for %s", what)
		}
		<-time.After(min(10*time.Millisecond+time.Since(began)/4, 300*time.Millisecond))
	}
}

// errorUnless returns nil if ok is true, and otherwise the formatted error.
func errorUnless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}
