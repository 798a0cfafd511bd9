//go:build linux

package systemtest

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/operate"
	"holon/cmd/internal/process/nodetest"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/testkit/testenv"
)

// moveNode is a node of a moveCluster. A restart replaces its process.
type moveNode struct {
	*process
	binary string
	flags  []string
	net    *netns
}

// moveCluster is a cluster in which modules move. Its first node is the only one that may send commands to the others.
type moveCluster struct {
	t     *testing.T
	nodes []*moveNode
	// lan gives each node a machine of its own. Without it the nodes are on loopback.
	lan *lan
	// dataDir is shared by all nodes. Without it each has its own, and joins with a token.
	dataDir string
	// noTokens makes nodes on loopback join without certificates.
	noTokens bool

	mu sync.Mutex
	// atStep is called while a node waits at a step of a move.
	atStep func(node, step string)
}

func newMoveCluster(t *testing.T) *moveCluster {
	return &moveCluster{t: t, atStep: func(string, string) {}}
}

// add starts a node of this release.
func (s *moveCluster) add(name, runs string, flags ...string) *moveNode {
	s.t.Helper()
	return s.addBinary(steppingBinary(s.t), name, runs, flags...)
}

// addBinary starts a node of a binary.
func (s *moveCluster) addBinary(path, name, runs string, flags ...string) *moveNode {
	s.t.Helper()
	n := &moveNode{process: &process{Node: &nodetest.Node{Name: name, Dir: s.dataDir}}, binary: path, flags: append([]string{"--name", name, "-m", runs}, flags...)}
	if n.Dir == "" {
		n.Dir = s.t.TempDir()
	}
	if s.lan != nil {
		var ip string
		n.net, ip = s.lan.add(name)
		n.flags = append(n.flags, "--http-addr", n.net.forward(s.t), "--admin-addr", n.net.forward(s.t), "--gossip-addr", ip+":7946", "--node-addr", ip+":7947")
	}
	if len(s.nodes) > 0 {
		n.flags = append(n.flags, "--join", s.nodes[0].GossipAddr())
	}
	if len(s.nodes) > 0 && s.dataDir == "" && !s.noTokens {
		var made operate.CreatedToken
		allowed := "order,registry,reminder,user"
		if strings.Contains(runs, "gateway") {
			allowed += ",gateway"
		}
		require.NoError(s.t, json.Unmarshal([]byte(s.mustRun("token", "create", "-m", allowed, "-o", "json")), &made))
		n.flags = append(n.flags, "--token", made.Token)
	}
	s.nodes = append(s.nodes, n)
	s.start(n)
	return n
}

// start runs a node with the flags that it had at first, and waits until it has started.
func (s *moveCluster) start(n *moveNode) {
	s.t.Helper()
	s.launch(n)
	n.AwaitStarted()
}

func (s *moveCluster) launch(n *moveNode) {
	s.t.Helper()
	name := n.Name
	atStep := func(step string) {
		s.mu.Lock()
		call := s.atStep
		s.mu.Unlock()
		call(name, step)
	}
	require.NoError(s.t, n.net.within(func() error { n.process = launchStepping(s.t, n.binary, n.Dir, atStep, n.flags...); return nil }))
}

func (s *moveCluster) onStep(call func(node, step string)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.atStep = call
}

func (s *moveCluster) processes() (all []*process) {
	for _, n := range s.nodes {
		all = append(all, n.process)
	}
	return all
}

// startCommand starts a command on the machine of a node, and does not wait for it.
func (s *moveCluster) startCommand(n *moveNode, args ...string) (p *process) {
	s.t.Helper()
	c := nodetest.Program{Path: steppingBinary(s.t)}.Command(append(args, "--config", "none", "--data-dir", n.Dir)...)
	require.NoError(s.t, n.net.within(func() error { p = spawn(s.t, c); return nil }))
	return p
}

// runCommand runs a command at a node, and returns what it prints and its exit code.
func (s *moveCluster) runCommand(n *moveNode, args ...string) (string, int) {
	s.t.Helper()
	p := s.startCommand(n, args...)
	select {
	case <-p.Done():
	case <-time.After(5 * time.Minute):
		require.FailNow(s.t, "the command does not end", "%v: %s", args, p)
	}
	return p.FinalOutput(), p.Wait()
}

// mustRun runs a command at the first node, and requires that it succeeds.
func (s *moveCluster) mustRun(args ...string) string {
	s.t.Helper()
	out, code := s.runCommand(s.nodes[0], args...)
	require.Zero(s.t, code, "%v: %s", args, out)
	return out
}

// move moves a module, and requires that it runs only there when the command has ended.
func (s *moveCluster) move(module string, to *moveNode) {
	s.t.Helper()
	s.mustRun("move", module, "--to", to.Name)
	require.Equal(s.t, []string{to.Name}, s.nodesRunning(module))
}

// status returns the node's status, which is empty if the node is down.
func (n *moveNode) status() (now admin.NodeStatus) {
	_ = admin.Client{AdminAddr: n.Admin}.Get(n.t.Context(), "/status", &now) // an error leaves it empty
	return now
}

// nodesRunning returns the names of the nodes where a module is ready.
func (s *moveCluster) nodesRunning(module string) (names []string) {
	for _, n := range s.nodes {
		if slices.ContainsFunc(n.status().Modules, func(m admin.ModuleStatus) bool { return m.Name == module && m.State == kernel.Ready }) {
			names = append(names, n.Name)
		}
	}
	return names
}

// awaitHome waits until all moves have ended, one node runs a module, and all nodes agree on that. It returns this node.
func (s *moveCluster) awaitHome(module string) *moveNode {
	s.t.Helper()
	var running []string
	var why lockedBuffer
	require.Eventually(s.t, func() bool {
		running = s.nodesRunning(module)
		err := s.checkAgreement(module, running)
		if err != nil && !strings.HasSuffix(why.String(), err.Error()+"\n") {
			fmt.Fprintln(&why, err)
		}
		return err == nil
	}, time.Minute, 50*time.Millisecond, "%s", &why)
	return s.nodes[slices.IndexFunc(s.nodes, func(n *moveNode) bool { return n.Name == running[0] })]
}

func (s *moveCluster) checkAgreement(module string, running []string) error {
	if len(running) != 1 {
		return fmt.Errorf("%s runs on %v", module, running)
	}
	for _, n := range s.nodes {
		if moves := n.status().Moves; len(moves) > 0 {
			return fmt.Errorf("%s is at step %s: %s", n.Name, moves[0].Step, moves[0].Error)
		}
		var seen admin.MemberList
		if err := (admin.Client{AdminAddr: n.Admin}).Get(s.t.Context(), "/members", &seen); err != nil {
			return err
		}
		if len(seen.Nodes) != len(s.nodes) {
			return fmt.Errorf("%s sees %d nodes", n.Name, len(seen.Nodes))
		}
		for _, other := range seen.Nodes {
			runs := slices.ContainsFunc(other.Modules, func(m admin.MemberModule) bool { return m.Name == module && m.State == "ready" })
			if other.State != "ready" || runs != (other.Node == running[0]) {
				return fmt.Errorf("%s sees %s as %s, with %v", n.Name, other.Node, other.State, other.Modules)
			}
		}
		if slices.ContainsFunc(seen.Homes, func(h admin.ModuleDataLocation) bool { return h.Module == module && h.Node != running[0] }) {
			return fmt.Errorf("%s sees the homes %v", n.Name, seen.Homes)
		}
	}
	return nil
}

// moveRate is how many requests a second the clients send. The short forms share the machine with other tests.
func moveRate() int {
	if testenv.Proving() {
		return 200
	}
	return 50
}

// newMoveLoad returns a load that keeps its rate while requests wait, and never retries. Its clients are on the machine of their gateway.
func newMoveLoad(t *testing.T, perSecond int, gateways ...*moveNode) *orderLoad {
	t.Helper()
	var urls []string
	for _, g := range gateways {
		urls = append(urls, g.URL)
	}
	dial := func(_ context.Context, _, addr string) (net.Conn, error) {
		return gateways[slices.Index(urls, "http://"+addr)].net.dial(addr)
	}
	return newLoad(t, loadOptions{mix: singleAttemptMix, perSecond: perSecond, maxClients: unlimitedClients, dial: dial}, urls...)
}
