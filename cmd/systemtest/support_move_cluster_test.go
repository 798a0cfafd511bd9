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
	"holon/modules"
	"holon/modules/modulestest/testenv"
)

// site is a node over all of its runs.
type site struct {
	*process
	binary string
	flags  []string
	net    *netns
}

// sites is a cluster in which modules move. Commands are typed at its first node, which is the only operator.
type sites struct {
	t   *testing.T
	all []*site
	// lan gives each node a machine of its own. Without it the nodes are on loopback.
	lan *lan
	// dataDir is shared by all nodes. Without it each has its own, and joins with a token.
	dataDir string
	// noTokens has nodes on loopback join without certificates.
	noTokens bool

	mu sync.Mutex
	// atStep is called while a node waits at a step of a move.
	atStep func(node, step string)
}

func newSites(t *testing.T) *sites {
	return &sites{t: t, atStep: func(string, string) {}}
}

// add starts a node of this release.
func (s *sites) add(name, runs string, flags ...string) *site {
	s.t.Helper()
	return s.addOf(steppingBinary(s.t), name, runs, flags...)
}

// addOf starts a node of a binary.
func (s *sites) addOf(path, name, runs string, flags ...string) *site {
	s.t.Helper()
	n := &site{process: &process{Node: &nodetest.Node{Name: name, Dir: s.dataDir}}, binary: path, flags: append([]string{"--name", name, "-m", runs}, flags...)}
	if n.Dir == "" {
		n.Dir = s.t.TempDir()
	}
	if s.lan != nil {
		var ip string
		n.net, ip = s.lan.add(name)
		n.flags = append(n.flags, "--http-addr", n.net.forward(s.t), "--admin-addr", n.net.forward(s.t), "--gossip-addr", ip+":7946", "--node-addr", ip+":7947")
	}
	if len(s.all) > 0 {
		n.flags = append(n.flags, "--join", s.all[0].GossipAddr())
	}
	if len(s.all) > 0 && s.dataDir == "" && !s.noTokens {
		var made operate.CreatedToken
		allowed := "order,registry,reminder,user"
		if strings.Contains(runs, "gateway") {
			allowed += ",gateway"
		}
		require.NoError(s.t, json.Unmarshal([]byte(s.must("token", "create", "-m", allowed, "-o", "json")), &made))
		n.flags = append(n.flags, "--token", made.Token)
	}
	s.all = append(s.all, n)
	s.start(n)
	return n
}

// start runs a node with the flags that it had at first, and waits until it has started.
func (s *sites) start(n *site) {
	s.t.Helper()
	s.launch(n)
	n.AwaitStarted()
}

func (s *sites) launch(n *site) {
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

func (s *sites) onStep(call func(node, step string)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.atStep = call
}

func (s *sites) processes() (all []*process) {
	for _, n := range s.all {
		all = append(all, n.process)
	}
	return all
}

// typeAt starts a command on the machine of a node, and does not wait for it.
func (s *sites) typeAt(n *site, args ...string) (p *process) {
	s.t.Helper()
	c := nodetest.Program{Path: steppingBinary(s.t)}.Command(append(args, "--config", "none", "--data-dir", n.Dir)...)
	require.NoError(s.t, n.net.within(func() error { p = spawn(s.t, c); return nil }))
	return p
}

// said runs a command at a node, and returns what it prints and its exit code.
func (s *sites) said(n *site, args ...string) (string, int) {
	s.t.Helper()
	p := s.typeAt(n, args...)
	select {
	case <-p.Done():
	case <-time.After(5 * time.Minute):
		require.FailNow(s.t, "the command does not end", "%v: %s", args, p)
	}
	return p.FinalOutput(), p.Wait()
}

// must runs a command at the first node that has to succeed.
func (s *sites) must(args ...string) string {
	s.t.Helper()
	out, code := s.said(s.all[0], args...)
	require.Zero(s.t, code, "%v: %s", args, out)
	return out
}

// move moves a module, and requires that it runs only there when the command has ended.
func (s *sites) move(module string, to *site) {
	s.t.Helper()
	s.must("move", module, "--to", to.Name)
	require.Equal(s.t, []string{to.Name}, s.running(module))
}

// status is empty for a node that is down.
func (n *site) status() (now admin.NodeStatus) {
	_ = admin.Client{AdminAddr: n.Admin}.Get(n.t.Context(), "/status", &now) // an error leaves it empty
	return now
}

// running names the nodes where a module is ready.
func (s *sites) running(module string) (names []string) {
	for _, n := range s.all {
		if slices.ContainsFunc(n.status().Modules, func(m admin.ModuleStatus) bool { return m.Name == module && m.State == modules.Ready }) {
			names = append(names, n.Name)
		}
	}
	return names
}

// agreed waits until all moves have ended, one node runs a module, and all nodes know that. It returns this node.
func (s *sites) agreed(module string) *site {
	s.t.Helper()
	var running []string
	var why lockedBuffer
	require.Eventually(s.t, func() bool {
		running = s.running(module)
		err := s.disagreement(module, running)
		if err != nil && !strings.HasSuffix(why.String(), err.Error()+"\n") {
			fmt.Fprintln(&why, err)
		}
		return err == nil
	}, time.Minute, 50*time.Millisecond, "%s", &why)
	return s.all[slices.IndexFunc(s.all, func(n *site) bool { return n.Name == running[0] })]
}

func (s *sites) disagreement(module string, running []string) error {
	if len(running) != 1 {
		return fmt.Errorf("%s runs on %v", module, running)
	}
	for _, n := range s.all {
		if moves := n.status().Moves; len(moves) > 0 {
			return fmt.Errorf("%s is at step %s: %s", n.Name, moves[0].Step, moves[0].Error)
		}
		var seen admin.MemberList
		if err := (admin.Client{AdminAddr: n.Admin}).Get(s.t.Context(), "/members", &seen); err != nil {
			return err
		}
		if len(seen.Nodes) != len(s.all) {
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
func newMoveLoad(t *testing.T, perSecond int, gateways ...*site) *orderLoad {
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
