//go:build linux

package systemtest

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"holon/cmd/internal/datadir"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// TestTwoMachines checks the commands that put a module on a second machine. The addresses are not on loopback, so a node needs a
// certificate to join.
func TestTwoMachines(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	onMachine(t, func(m *machine) {
		for i := range byte(2) {
			if err := setLoopbackAddress(i+1, [4]byte{10, 9, 0, i + 1}, true); err != nil {
				m.fail("address: %v", err)
			}
		}
		first, second := m.t.TempDir(), m.t.TempDir()
		m.run("a", first, "-m", "gateway,registry,user", "--listen", "10.9.0.1")
		m.awaitMembers(first, "a", "a")

		refused, code := m.runCommand(second, "run", "-m", "order", "--name", "b", "--listen", "10.9.0.2", "--join", "10.9.0.1")
		m.requireContains(refused, "the nodes of 10.9.0.1 require proof that it belongs to their cluster")
		m.requireContains(refused, "the first node of a cluster starts without --join")
		m.requireContains(refused, "holon token create -m order")
		if code != exit.Config {
			m.fail("exit code %d: %s", code, refused)
		}
		printed, _ := m.runCommand(first, "token", "create", "-m", "order")
		m.requireContains(printed, "holon run -m order --listen auto --join 10.9.0.1 --token hln1.")
		_, line, _ := strings.Cut(strings.ReplaceAll(printed, "--listen auto", "--listen 10.9.0.2"), "holon run ")
		m.run("b", second, strings.Fields(line)...)
		m.awaitMembers(first, "a", "a", "b")
		m.awaitMembers(second, "b", "a", "b")

		const web = "127.0.0.1:8080"
		_, ada := m.signUp(web)
		m.expect(web, 201, "POST", "/orders", ada, oneBookOrder)

		// The node has its certificate now and needs neither token nor seed. No other node can use the token.
		m.stop("b", syscall.SIGTERM)
		m.run("b", second, "-m", "order", "--listen", "10.9.0.2")
		m.awaitMembers(first, "a", "a", "b")
		m.expect(web, 201, "POST", "/orders", ada, oneBookOrder)
		again, _ := m.runCommand(m.t.TempDir(), append([]string{"run", "--name", "c"}, strings.Fields(line)...)...)
		m.requireContains(again, "the token was used by b")
		another, _ := m.runCommand(second, "run", "-m", "user", "--name", "d", "--listen", "10.9.0.2")
		m.requireContains(another, "holon token create -m user")

		// The second node may read the state of other nodes, but may not send them commands.
		seen, _ := m.runCommand(second, "describe", "--cluster")
		m.requireContains(seen, "node a (holon")
		commanded, _ := m.runCommand(second, "user", "promote", "ada@example.com")
		m.requireContains(commanded, "the certificate of node b does not allow it to control other nodes")
		if _, err := os.Stat(filepath.Join(second, "holon-data", datadir.AuthorityDir, datadir.AuthorityFile)); err != nil {
			m.fail("the second machine does not know its cluster: %v", err)
		}
	})
}

// TestEveryOrderOfStart checks that three nodes on their default ports form a cluster in every order of start. The gateway's node is
// the seed.
func TestEveryOrderOfStart(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	args := map[string][]string{
		"a": {"-m", "gateway,registry"},
		"b": {"-m", "user", "--join", "localhost"},
		"c": {"-m", "order", "--join", "127.0.0.1:7946"},
	}
	for _, order := range []string{"abc", "acb", "bac", "bca", "cab", "cba"} {
		t.Run(order, func(t *testing.T) {
			t.Parallel()
			onMachine(t, func(m *machine) {
				folder := t.TempDir()
				for _, name := range strings.Split(order, "") {
					m.run(name, folder, args[name]...)
				}
				for _, name := range []string{"a", "b", "c"} {
					m.awaitMembers(folder, name, "a", "b", "c")
				}
			})
		})
	}
}

// TestSeedThatRestarts checks that the cluster forms again after its seed node is stopped or killed, and restarted.
func TestSeedThatRestarts(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for name, sig := range map[string]syscall.Signal{"stopped": syscall.SIGTERM, "killed": syscall.SIGKILL} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onMachine(t, func(m *machine) {
				folder := t.TempDir()
				m.run("a", folder, "-m", "gateway,registry")
				m.awaitMembers(folder, "a", "a")
				m.run("b", folder, "-m", "user", "--join", "127.0.0.1:7946")
				m.awaitMembers(folder, "b", "a", "b")
				m.stop("a", sig)
				m.run("a", folder, "-m", "gateway,registry")
				m.awaitMembers(folder, "a", "a", "b")
				m.awaitMembers(folder, "b", "a", "b")
				m.run("c", folder, "-m", "order", "--join", "127.0.0.1:7946")
				for _, name := range []string{"a", "b", "c"} {
					m.awaitMembers(folder, name, "a", "b", "c")
				}
			})
		})
	}
}

// TestTwoProjectsOnOneMachine checks that two projects on one machine never merge into one cluster, whichever ports their nodes fall
// back to.
func TestTwoProjectsOnOneMachine(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	onMachine(t, func(m *machine) {
		one, two := t.TempDir(), t.TempDir()
		m.run("a1", one)
		m.awaitMembers(one, "a1", "a1")
		m.run("a2", two)
		m.awaitMembers(two, "a2", "a2")
		m.run("b1", one, "-m", "gateway", "--join", "127.0.0.1:7946")
		m.awaitMembers(one, "b1", "a1", "b1")
		m.run("b2", two, "-m", "gateway", "--join", "127.0.0.1:7956")
		m.awaitMembers(two, "b2", "a2", "b2")
		// This node's seeds include a node of the other project.
		m.run("c2", two, "-m", "registry", "--join", "127.0.0.1:7946,127.0.0.1:7956")
		m.awaitMembers(two, "c2", "a2", "b2", "c2")
		m.awaitMembers(one, "a1", "a1", "b1")
	})
}
