package shop

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// partitions returns all ways to divide the names into groups.
func partitions(names []string) [][][]string {
	if len(names) == 0 {
		return [][][]string{nil}
	}
	var out [][][]string
	for _, rest := range partitions(names[1:]) {
		out = append(out, append([][]string{{names[0]}}, rest...))
		for i := range rest {
			with := slices.Clone(rest)
			with[i] = append([]string{names[0]}, with[i]...)
			out = append(out, with)
		}
	}
	return out
}

// placements returns the distributions of modules over nodes that the tests use: four normally, and all of them under `make prove`.
// The registry is not involved in payments, so it runs with the gateway, except where every module has its own node.
func placements() [][][]string {
	apart := [][]string{{"gateway"}, {"order"}, {"payment"}, {"registry"}, {"user"}}
	if !testenv.Proving() {
		return [][][]string{
			{{"gateway", "order", "payment", "registry", "user"}},
			{{"gateway", "order", "registry", "user"}, {"payment"}},
			{{"gateway", "registry"}, {"order", "payment"}, {"user"}},
			apart,
		}
	}
	all := partitions([]string{"gateway", "order", "payment", "user"})
	for _, groups := range all {
		for i, group := range groups {
			if slices.Contains(group, "gateway") {
				groups[i] = slices.Sorted(slices.Values(append(slices.Clone(group), "registry")))
			}
		}
	}
	return append(all, apart)
}

func placementName(groups [][]string) string {
	var parts []string
	for _, g := range groups {
		parts = append(parts, strings.Join(g, "+"))
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

// shopCluster is the shop program on one or several nodes. Each node keeps its ports across restarts.
type shopCluster struct {
	t       *testing.T
	program nodetest.Program
	dir     string
	nodes   []*nodetest.Node
	args    [][]string
	url     string
}

// startShop starts a node for each group of modules. bank is the URL of the bank.
func startShop(t *testing.T, bank string, groups [][]string) *shopCluster {
	t.Helper()
	f := &shopCluster{t: t, program: nodetest.Build(t, "docs/examples/shop"), dir: t.TempDir(), nodes: make([]*nodetest.Node, len(groups))}
	file := filepath.Join(t.TempDir(), "shop.yaml")
	settings := fmt.Sprintf("payment: {bank: '%s'}\ndelivery: {retry: '10ms, 20ms, 50ms, 100ms, 200ms, 500ms'}\n", bank)
	require.NoError(t, os.WriteFile(file, []byte(settings), 0o600))
	var gossip []string
	for i, group := range groups {
		public := nodetest.ReserveAddr(t)
		if slices.Contains(group, "gateway") {
			f.url = "http://" + public
		}
		gossip = append(gossip, nodetest.ReserveAddr(t))
		f.args = append(f.args, []string{"--config", file, "--name", fmt.Sprint("n", i+1), "-m", strings.Join(group, ","),
			"--http-addr", public, "--node-addr", nodetest.ReserveAddr(t), "--gossip-addr", gossip[i]})
	}
	f.launch(0).AwaitStarted() // the first node creates the cluster, and needs --join only after a restart
	for i := range groups {
		f.args[i] = append(f.args[i], "--join", strings.Join(slices.Delete(slices.Clone(gossip), i, i+1), ","))
		if i > 0 {
			f.launch(i)
		}
	}
	f.awaitReady()
	return f
}

func (f *shopCluster) launch(i int) *nodetest.Node {
	f.nodes[i] = f.program.StartWithoutWaiting(f.t, f.dir, f.args[i]...)
	return f.nodes[i]
}

func (f *shopCluster) awaitReady() {
	for _, n := range f.nodes {
		n.AwaitReady()
	}
}

// stop interrupts all nodes, and requires that they exit without an error.
func (f *shopCluster) stop() {
	f.t.Helper()
	for _, n := range f.nodes {
		n.Signal(os.Interrupt)
	}
	for _, n := range f.nodes {
		require.Zero(f.t, n.Wait())
	}
}

// awaitAllEffects waits until all events are handled, and no payment waits for a retry. A handler on one node can publish an event for
// another, so it repeats until the event counts stop changing.
func (f *shopCluster) awaitAllEffects() {
	f.t.Helper()
	f.awaitReady()
	for {
		before := f.countEvents()
		for _, n := range f.nodes {
			n.AwaitEventsDelivered()
			require.Eventually(f.t, func() bool {
				var timers struct{ Items []struct{} }
				n.GetAdminJSON("/events/due", &timers)
				return len(timers.Items) == 0
			}, retryTimeout, 20*time.Millisecond)
		}
		if maps.Equal(before, f.countEvents()) {
			return
		}
	}
}

// countEvents counts the events of all nodes by topic, subscriber and state.
func (f *shopCluster) countEvents() map[string]int {
	f.t.Helper()
	counts := make(map[string]int)
	for _, n := range f.nodes {
		var page struct {
			Items []struct{ Topic, Subscriber, State string }
		}
		n.GetAdminJSON("/events?limit=1000", &page)
		for _, e := range page.Items {
			counts[e.Topic+" "+e.Subscriber+" "+e.State]++
		}
	}
	return counts
}
