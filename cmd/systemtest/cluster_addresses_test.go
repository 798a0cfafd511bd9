//go:build linux

package systemtest

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// machinePair is two connected network namespaces: a at 10.9.0.1 and b at 10.9.0.2, each on its eth0 and without a default route. They
// share a hosts file, and have no DNS server. The test's thread is in one of them at a time.
type machinePair struct {
	*machine
	networks map[string]*os.File
	hosts    string
}

// onTwoMachines runs a test with a machinePair.
func onTwoMachines(t *testing.T, test func(*machinePair)) {
	t.Helper()
	t.Parallel()
	if _, err := exec.LookPath("ip"); err != nil && os.Getenv("CI") != "true" {
		t.Skip("needs ip, of the package iproute2")
	}
	dir := t.TempDir()
	onMachine(t, func(m *machine) {
		c := &machinePair{machine: m, networks: make(map[string]*os.File), hosts: filepath.Join(dir, "hosts")}
		c.must(unix.Unshare(unix.CLONE_NEWNS))
		c.must(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
		for name, text := range map[string]string{"hosts": "127.0.0.1 localhost\n", "resolv.conf": "nameserver 127.0.0.1\n"} {
			c.must(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
			c.must(unix.Mount(filepath.Join(dir, name), "/etc/"+name, "", unix.MS_BIND, ""))
		}
		for _, name := range []string{"a", "b"} {
			c.must(unix.Unshare(unix.CLONE_NEWNET))
			network, err := os.Open("/proc/thread-self/ns/net")
			c.must(err)
			defer network.Close()
			c.networks[name] = network
		}
		c.ip(fmt.Sprintf("link add eth0 type veth peer name eth0 netns /proc/%d/fd/%d", os.Getpid(), c.networks["a"].Fd()))
		for i, name := range []string{"a", "b"} {
			c.switchTo(name).ip("link set lo up", fmt.Sprintf("address add 10.9.0.%d/24 dev eth0", i+1), "link set eth0 up")
		}
		test(c)
	})
}

func (c *machinePair) must(err error) {
	if err != nil {
		c.fail("%v", err)
	}
}

// switchTo moves the test's thread to a machine.
func (c *machinePair) switchTo(name string) *machinePair {
	c.must(unix.Setns(int(c.networks[name].Fd()), unix.CLONE_NEWNET))
	return c
}

func (c *machinePair) ip(commands ...string) {
	for _, command := range commands {
		if out, err := exec.Command("ip", strings.Fields(command)...).CombinedOutput(); err != nil {
			c.fail("ip %s: %v: %s", command, err, out)
		}
	}
}

// writeHosts replaces the lines of the hosts file.
func (c *machinePair) writeHosts(lines ...string) {
	c.must(os.WriteFile(c.hosts, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
}

// createBundles creates certificates for nodes such as a=gateway,user, and returns their folder.
func (c *machinePair) createBundles(nodes ...string) string {
	dir := c.t.TempDir()
	for _, args := range [][]string{{"cluster", "init"}, append([]string{"cluster", "bundle", "--to", dir}, nodes...)} {
		if out, code := c.runCommand(dir, args...); code != 0 {
			c.fail("%s: %s", args, out)
		}
	}
	return dir
}

// awaitResponse polls a path until it responds with the status and contains the text.
func (m *machine) awaitResponse(at, path string, want int, text string) {
	for over := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
		code, raw, err := requestOnThisThread(at, "GET", path, "", "")
		if code == want && strings.Contains(string(raw), text) {
			return
		}
		if time.Now().After(over) {
			m.fail("%s: %d %s %v, and not %d with %q", path, code, raw, err, want, text)
		}
	}
}

// documentedFlags returns the flags of the first command under a heading of docs/cluster.md, with the host shown replaced by here.
func documentedFlags(t *testing.T, heading, shown, here string) []string {
	return strings.Fields(strings.ReplaceAll(documentedCommands(t, "cluster.md", heading)[0][0], shown, here))[2:]
}

const defaultAPIAddr, defaultAdminAddr = "127.0.0.1:8080", "127.0.0.1:7948"

// TestNodesFindTheirAddresses checks that nodes find their own addresses and each other, although they get no IP address and DNS has
// their names only later.
func TestNodesFindTheirAddresses(t *testing.T) {
	testenv.Slow(t)
	onTwoMachines(t, func(c *machinePair) {
		certs, a, b := c.createBundles("a=gateway,registry", "b=user,order"), c.t.TempDir(), c.t.TempDir()
		c.switchTo("a").run("a", a, "-m", "gateway,registry", "--bundle", certs+"/a.pem", "--join", "peers.test")
		c.running["a"].AwaitOutput("10.9.0.1   (eth0 is the only interface to other machines)")
		c.awaitResponse(defaultAdminAddr, "/readyz", 503, "waits for a node with order or user: it has not joined peers.test: look up seed")
		c.awaitResponse(defaultAPIAddr, "/health?ready=true", 503, "waits for a node with order or user")

		c.switchTo("b").ip("link add eth1 type veth peer name far1", "address add 10.8.0.2/24 dev eth1", "link set eth1 up")
		doubt, _ := c.runCommand(b, "run", "--listen", "auto", "--join", "peers.test")
		c.requireContains(doubt, "10.9.0.2 on eth0, 10.8.0.2 on eth1")
		c.requireContains(doubt, "--listen eth0")
		shown, _ := c.runCommand(b, "config", "show", "--listen", "auto", "--join", "10.9.0.1")
		c.requireContains(shown, "10.9.0.2 (the route to seed 10.9.0.1 is on eth0)")
		c.requireContains(shown, "10.9.0.2:7946")
		c.run("b", b, "-m", "user,order", "--bundle", certs+"/b.pem", "--join", "peers.test", "--listen", "0.0.0.0", "--advertise", "b.peers.test")
		c.running["b"].AwaitOutput("waiting for DNS to have the name that this node advertises")

		c.writeHosts("10.9.0.1 peers.test", "10.9.0.2 peers.test b.peers.test")
		c.switchTo("a").awaitResponse(defaultAdminAddr, "/readyz", 200, "ready")
		_, ada := c.signUp(defaultAPIAddr)
		c.expect(defaultAPIAddr, 201, "POST", "/orders", ada, oneBookOrder)

		c.stop("b", syscall.SIGTERM)
		c.awaitMembers(a, "a", "a")
		if code, raw, err := requestOnThisThread(defaultAdminAddr, "GET", "/readyz", "", ""); code != 200 {
			c.fail("the loss of its peer has made the gateway unready: %s %v", raw, err)
		}
	})
}

// TestLoopbackStaysOnItsMachine checks that a node on loopback refuses to join another machine, and does not open an unprotected port
// by itself.
func TestLoopbackStaysOnItsMachine(t *testing.T) {
	testenv.Deep(t)
	onTwoMachines(t, func(c *machinePair) {
		a, b := c.t.TempDir(), c.t.TempDir()
		c.switchTo("a").run("a", a, "-m", "gateway", "--listen", "10.9.0.1", "--insecure-network")
		c.run("near", a, "-m", "registry", "--join", "10.9.0.1", "--insecure-network")
		c.awaitMembers(a, "a", "a", "near")
		c.running["near"].AwaitOutput("calls on 127.0.0.1:")

		c.switchTo("b")
		for _, flag := range []string{"--insecure-network", "--listen=127.0.0.1", "--node-addr=127.0.0.1:0"} {
			out, code := c.runCommand(b, "run", "-m", "order", "--join", "10.9.0.1", flag)
			c.requireContains(out, "seed 10.9.0.1 is on another machine")
			c.requireContains(out, "--listen auto")
			if code != exit.Config {
				c.fail("exit code %d: %s", code, out)
			}
		}
		c.run("late", b, "-m", "order", "--join", "peers.test", "--insecure-network")
		c.running["late"].AwaitOutput("--start-alone")
		c.writeHosts("10.9.0.1 peers.test")
		c.running["late"].AwaitOutput("10.9.0.1:7946 is on another machine, which cannot reach this node on loopback")
		c.switchTo("a").awaitMembers(a, "a", "a", "near")
	})
}

// TestOneListOfSeeds checks that a cluster forms when every node has the same --join list, which includes its own address.
func TestOneListOfSeeds(t *testing.T) {
	testenv.Deep(t)
	onTwoMachines(t, func(c *machinePair) {
		certs, a, b := c.createBundles("a=gateway", "b=registry"), c.t.TempDir(), c.t.TempDir()
		c.switchTo("a").run("a", a, "-m", "gateway", "--bundle", certs+"/a.pem", "--join", "10.9.0.1,10.9.0.2", "--listen", "10.9.0.1")
		c.switchTo("b").run("b", b, "-m", "registry", "--bundle", certs+"/b.pem", "--join", "10.9.0.1,10.9.0.2", "--listen", "10.9.0.2")
		c.awaitMembers(b, "b", "a", "b")
		c.running["b"].AwaitOutput("gossip on 10.9.0.2:7946")
	})
}

// TestSeedOnTheSameAddressStartsLater checks that a node whose seed is its own IP address joins a node that starts there later.
func TestSeedOnTheSameAddressStartsLater(t *testing.T) {
	testenv.Deep(t)
	onTwoMachines(t, func(c *machinePair) {
		dir := c.t.TempDir()
		c.runCommand(dir, "cluster", "init")
		c.switchTo("a").run("second", dir, "-m", "registry", "--listen", "10.9.0.1", "--join", "10.9.0.1")
		c.running["second"].AwaitOutput("node ready")
		c.run("first", dir, "-m", "gateway", "--listen", "10.9.0.1")
		c.awaitMembers(dir, "first", "first", "second")
	})
}

// TestBehindNAT checks that a node works when other machines reach it only through forwarded ports.
func TestBehindNAT(t *testing.T) {
	testenv.Deep(t)
	flags := documentedFlags(t, "Behind NAT", "10.0.0.6", "10.9.0.2")
	onTwoMachines(t, func(c *machinePair) {
		certs, a, b := c.createBundles("a=gateway,registry", "b=user,order"), c.t.TempDir(), c.t.TempDir()
		c.switchTo("b").ip("address add 192.168.7.2/32 dev lo")
		ctx, cancel := context.WithCancel(c.t.Context())
		var proxies sync.WaitGroup
		defer proxies.Wait()
		defer cancel()
		c.forwardTCP(ctx, &proxies, "10.9.0.2:30946", "192.168.7.2:7946")
		c.forwardTCP(ctx, &proxies, "10.9.0.2:30947", "192.168.7.2:7947")
		packets := c.forwardUDP(ctx, &proxies, "10.9.0.2:30946", "192.168.7.2:7946")
		c.run("b", b, append(flags, "--bundle", certs+"/b.pem")...)
		c.switchTo("a").run("a", a, "-m", "gateway,registry", "--bundle", certs+"/a.pem", "--join", "10.9.0.2:30946")
		c.awaitResponse(defaultAdminAddr, "/readyz", 200, "ready")
		_, ada := c.signUp(defaultAPIAddr)
		c.expect(defaultAPIAddr, 201, "POST", "/orders", ada, oneBookOrder)
		for over := time.Now().Add(time.Minute); packets.Load() == 0; <-time.After(20 * time.Millisecond) {
			if time.Now().After(over) {
				c.fail("no gossip came through the forwarded port")
			}
		}
	})
}

// forwardTCP forwards connections within machine b until ctx ends.
func (c *machinePair) forwardTCP(ctx context.Context, proxies *sync.WaitGroup, from, to string) {
	ln, err := net.Listen("tcp", from)
	c.must(err)
	context.AfterFunc(ctx, func() { _ = ln.Close() })
	pump := func(dst, src net.Conn) {
		defer context.AfterFunc(ctx, func() { _ = src.Close() })()
		_, _ = io.Copy(dst, src) // either end may hang up
		_ = dst.Close()
	}
	proxies.Go(func() {
		runtime.LockOSThread() // and never unlocked: the thread ends with the goroutine
		if err := unix.Setns(int(c.networks["b"].Fd()), unix.CLONE_NEWNET); err != nil {
			c.t.Error(err)
			return
		}
		for in, err := ln.Accept(); err == nil; in, err = ln.Accept() {
			out, err := net.Dial("tcp", to)
			if err != nil {
				_ = in.Close() // the node does not listen yet
				continue
			}
			proxies.Go(func() { pump(in, out) })
			proxies.Go(func() { pump(out, in) })
		}
	})
}

// forwardUDP forwards packets until ctx ends, and returns their counter.
func (c *machinePair) forwardUDP(ctx context.Context, proxies *sync.WaitGroup, from, to string) *atomic.Int64 {
	in, err := net.ListenPacket("udp", from)
	c.must(err)
	target, err := net.ResolveUDPAddr("udp", to)
	c.must(err)
	context.AfterFunc(ctx, func() { _ = in.Close() })
	count, packet := new(atomic.Int64), make([]byte, 1<<16)
	proxies.Go(func() {
		for n, sender, err := in.ReadFrom(packet); err == nil; n, sender, err = in.ReadFrom(packet) {
			if sender.String() != to {
				_, _ = in.WriteTo(packet[:n], target) // packets may be lost
				count.Add(1)
			}
		}
	})
	return count
}

// TestWrongSecretIsNotReady checks that new gateways with the wrong cluster secret do not become ready, even after they have found
// each other.
func TestWrongSecretIsNotReady(t *testing.T) {
	testenv.Deep(t)
	first := documentedFlags(t, "Start from one node", "peers.example", "peers.test")
	onTwoMachines(t, func(c *machinePair) {
		secret := func() string {
			out, err := exec.Command(binary, "cluster", "secret").Output()
			c.must(err)
			path := filepath.Join(c.t.TempDir(), "holon.yaml")
			c.must(os.WriteFile(path, append([]byte("cluster_secret: "), out...), 0o600))
			return "--config=" + path
		}
		right, wrong, dir := secret(), secret(), c.t.TempDir()
		c.ip("address add 10.9.0.3/24 dev eth0")
		c.writeHosts("10.9.0.1 peers.test", "10.9.0.2 peers.test", "10.9.0.3 peers.test")
		c.switchTo("a").run("old", c.t.TempDir(), append(first, right)...)
		c.awaitResponse(defaultAdminAddr, "/readyz", 200, "ready")
		c.switchTo("b").run("new-1", dir, wrong, "-m", "gateway,registry", "--join", "peers.test", "--listen", "10.9.0.2")
		c.awaitResponse(defaultAdminAddr, "/readyz", 503, "it has not joined peers.test")
		c.run("new-2", dir, wrong, "-m", "gateway,registry", "--join", "peers.test", "--listen", "10.9.0.3")
		c.awaitMembers(dir, "new-1", "new-1", "new-2")
		c.awaitResponse(defaultAdminAddr, "/readyz", 503, "waits for a node with order or user: it has joined 1 of the nodes")
	})
}

// TestLongHostNames checks that long host names which differ only in their last byte give different node names.
func TestLongHostNames(t *testing.T) {
	testenv.Deep(t)
	onTwoMachines(t, func(c *machinePair) {
		c.must(unix.Unshare(unix.CLONE_NEWUTS))
		for _, end := range []string{"x2x7a", "x2x7b"} {
			c.must(unix.Sethostname([]byte(strings.Repeat("a", 57) + "-" + end)))
			c.run(end, c.t.TempDir(), "-m", "gateway", "--name=")
			c.running[end].AwaitOutput(end + "-gateway")
		}
	})
}
