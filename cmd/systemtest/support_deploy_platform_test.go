//go:build linux

package systemtest

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"

	"holon/modules/runtime/db/postgres/postgrestest"
)

const (
	// platformIP is the address of DNS, PostgreSQL and the load balancer.
	platformIP  = "10.77.0.1"
	platformURL = "http://" + platformIP + ":8080"
	// haproxyStatsAddr is where HAProxy reports the state of each replica.
	haproxyStatsAddr = "127.0.0.1:8404"
	// endpointLag is how long the load balancer still sends connections to a pod after its SIGTERM.
	endpointLag = 2 * time.Second
	// ownNetworkVariable is set when the test binary runs in its own network namespace.
	ownNetworkVariable = "HOLON_TEST_OWN_NETWORK"
)

// platform stands in for Kubernetes or Docker: it runs pods, names them in DNS, and has a PostgreSQL server with its default limits.
type platform struct {
	t *testing.T
	// image is the program, roots has a folder for each pod, and secrets are what pods may mount, by name.
	image     string
	roots     string
	secrets   map[string]string
	templates []podTemplate
	started   int
	running   sync.WaitGroup
	ending    atomic.Bool
	// secretsDir has a file for each secret that a pod has mounted, like the folder deploy/secrets under Compose.
	secretsDir string
	// imageEtc is the folder /etc of the image, if one was built.
	imageEtc string
	// hasHAProxy is set if HAProxy is the load balancer.
	hasHAProxy bool

	mu sync.Mutex
	// pods are all pods that were started. endpoints are those in the load balancer's list.
	pods, endpoints []*pod
}

// inOwnNetwork runs a test again in a process that has a network of its own, and there calls test.
func inOwnNetwork(t *testing.T, test func()) {
	t.Helper()
	if os.Getenv(ownNetworkVariable) != "" {
		test()
		return
	}
	requireTools(t, "ip")
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"}) {
		skipUnlessCI(t, "pods have no C library: set CGO_ENABLED=0")
	}
	if os.Geteuid() != 0 {
		skipUnlessCI(t, "only root may make the namespaces of pods")
	}
	self, err := os.Executable()
	require.NoError(t, err)
	c := exec.CommandContext(t.Context(), self, "-test.v", "-test.timeout=10m", "-test.run=^"+strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^")+"$")
	c.Env, c.SysProcAttr = append(os.Environ(), ownNetworkVariable+"=1"), &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	out, err := c.CombinedOutput()
	if errors.Is(err, syscall.EPERM) {
		skipUnlessCI(t, "this machine allows no network namespaces")
	}
	t.Logf("%s", out)
	require.NoError(t, err)
	if !strings.Contains(string(out), "--- PASS: "+t.Name()+" ") {
		skipUnlessCI(t, "it was skipped in its network")
	}
}

// newPlatform starts DNS and PostgreSQL, but no pod.
func newPlatform(t *testing.T, image string, templates []podTemplate) *platform {
	t.Helper()
	require.NoError(t, runIP("link set lo up", "link add bridge0 address 02:00:00:00:00:01 up type bridge", "address add "+platformIP+"/16 dev bridge0"))
	rules, err := os.CreateTemp("", "holon-hba-") // the server's user cannot enter a test's folder
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.Remove(rules.Name())) })
	_, err = rules.WriteString("host all all all trust\n")
	require.NoError(t, errors.Join(err, rules.Chmod(0o644), rules.Close()))
	database := postgrestest.Start(t, "listen_addresses=127.0.0.1,"+platformIP, "hba_file="+rules.Name(), "max_connections=100").Database(t)
	pl := &platform{t: t, image: image, roots: t.TempDir(), secretsDir: t.TempDir(), templates: templates, secrets: map[string]string{
		"cluster-secret": string(runBinary(t, image, "cluster", "secret")),
		"database":       strings.Replace(database, "127.0.0.1", platformIP, 1) + "?sslmode=disable\n",
	}}
	t.Cleanup(pl.shutdown)
	dns, err := net.ListenPacket("udp", platformIP+":53")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, dns.Close()) })
	pl.running.Go(func() { pl.serveDNS(dns) })
	return pl
}

func (pl *platform) shutdown() {
	pl.ending.Store(true)
	for _, p := range pl.pods {
		_ = p.cmd.Process.Kill() // it may have ended already
	}
	pl.running.Wait()
	for _, p := range pl.pods {
		if pl.t.Failed() {
			pl.t.Logf("%s at %s:\n%s", p.host, p.ip, &p.output)
		}
	}
}

// findPods returns the running pods for which is returns true.
func (pl *platform) findPods(is func(*pod) bool) (found []*pod) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for _, p := range pl.pods {
		select {
		case <-p.done:
		default:
			if is(p) {
				found = append(found, p)
			}
		}
	}
	return found
}

// activePods returns the pods of a template that are not stopping.
func (pl *platform) activePods(name string) []*pod {
	return pl.findPods(func(p *pod) bool { return p.name == name && !p.stopping.Load() })
}

// scale starts or stops pods of some templates, or else of all, until each has n. It waits until those are ready, and the others gone.
func (pl *platform) scale(n int, only ...string) {
	pl.t.Helper()
	for _, i := range rand.Perm(len(pl.templates)) {
		from := &pl.templates[i]
		if len(only) > 0 && !slices.Contains(only, from.name) {
			continue
		}
		for range n - len(pl.activePods(from.name)) {
			pl.add(from)
		}
		pods := pl.activePods(from.name)
		for _, p := range pods[:len(pods)-n] { // the oldest, so that none of the first stays
			pl.stop(p)
		}
	}
	pl.awaitRollout()
}

// update replaces the pods of all templates at the same time, one after the other in each: an old one stops when a new one is ready.
func (pl *platform) update() {
	pl.t.Helper()
	old := make([][]*pod, len(pl.templates))
	for i, from := range pl.templates {
		old[i] = pl.activePods(from.name)
	}
	for turn := range old[0] {
		for i := range pl.templates {
			pl.add(&pl.templates[i])
		}
		pl.awaitNoPod("new pods are not ready", func(p *pod) bool { return !p.stopping.Load() && !pl.getsRequests(p) })
		for i := range pl.templates {
			pl.stop(old[i][turn])
		}
	}
	pl.awaitRollout()
}

func (pl *platform) add(from *podTemplate) {
	pl.t.Helper()
	p := pl.startPod(from)
	pl.mu.Lock()
	defer pl.mu.Unlock()
	pl.pods, pl.endpoints = append(pl.pods, p), append(pl.endpoints, p)
}

// stop sends SIGTERM, and SIGKILL after the template's grace period. The load balancer drops the pod only after endpointLag.
func (pl *platform) stop(p *pod) {
	pl.t.Helper()
	p.stopping.Store(true)
	require.NoError(pl.t, p.cmd.Process.Signal(syscall.SIGTERM))
	pl.running.Go(func() {
		<-time.After(endpointLag)
		pl.mu.Lock()
		pl.endpoints = slices.DeleteFunc(pl.endpoints, func(known *pod) bool { return known == p })
		pl.mu.Unlock()
		select {
		case <-p.done:
		case <-time.After(p.grace - endpointLag):
			_ = p.cmd.Process.Kill() // probe reports the exit code
		}
	})
}

func (pl *platform) awaitRollout() {
	pl.t.Helper()
	pl.awaitNoPod("pods are not ready, or do not stop", func(p *pod) bool { return p.stopping.Load() || !pl.getsRequests(p) })
}

// getsRequests reports whether a pod is ready, and the load balancer has seen that. HAProxy needs seconds for DNS and its own check.
func (pl *platform) getsRequests(p *pod) bool {
	if !p.ready.Load() {
		return false
	}
	if !pl.hasHAProxy || !slices.Contains(p.names, filepath.Base(pl.image)) {
		return true
	}
	stats, _ := (&apiClient{t: pl.t, url: "http://" + haproxyStatsAddr}).send("GET", "/;csv", "") // a proxy that is still starting lists no pod
	return regexp.MustCompile(`,UP,.*L7OK,.*,` + regexp.QuoteMeta(p.ip) + `:8080,`).Match(stats.body)
}

// awaitNoPod waits until is returns false for all running pods.
func (pl *platform) awaitNoPod(what string, is func(*pod) bool) {
	pl.t.Helper()
	require.Eventually(pl.t, func() bool { return len(pl.findPods(is)) == 0 || pl.t.Failed() }, 2*time.Minute, 10*time.Millisecond, what)
	require.False(pl.t, pl.t.Failed())
}

// serveDNS resolves a name to the addresses of the pods that have it, until the socket is closed.
func (pl *platform) serveDNS(socket net.PacketConn) {
	packet := make([]byte, 1500)
	for {
		n, from, err := socket.ReadFrom(packet)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(packet[:n]) != nil || len(m.Questions) != 1 {
			continue
		}
		q := m.Questions[0]
		pods := pl.findPods(func(p *pod) bool { return slices.Contains(p.names, strings.TrimSuffix(q.Name.String(), ".")) })
		m.Response, m.Authoritative, m.Additionals = true, true, nil
		if len(pods) == 0 {
			m.RCode = dnsmessage.RCodeNameError
		}
		for _, p := range pods {
			if q.Type == dnsmessage.TypeA {
				m.Answers = append(m.Answers, dnsmessage.Resource{
					Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: netip.MustParseAddr(p.ip).As4()},
				})
			}
		}
		if answer, err := m.Pack(); err == nil {
			_, _ = socket.WriteTo(answer, from) // the resolver retries
		}
	}
}

// balanceAsService gives each connection to one ready pod, as a Service of Kubernetes does: it reads no HTTP, and never tries again.
func (pl *platform) balanceAsService() {
	pl.t.Helper()
	listener, err := net.Listen("tcp", platformIP+":8080")
	require.NoError(pl.t, err)
	pl.t.Cleanup(func() { require.NoError(pl.t, listener.Close()) })
	pl.running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			pl.running.Go(func() { pl.connect(client) })
		}
	})
}

func (pl *platform) connect(client net.Conn) {
	defer client.Close()
	pl.mu.Lock()
	ready := slices.DeleteFunc(slices.Clone(pl.endpoints), func(p *pod) bool { return !p.public || !p.ready.Load() })
	pl.mu.Unlock()
	if len(ready) == 0 {
		return
	}
	server, err := net.DialTimeout("tcp", ready[rand.IntN(len(ready))].ip+":8080", 10*time.Second)
	if err != nil {
		return
	}
	pl.running.Go(func() {
		defer server.Close()
		_, _ = io.Copy(server, client) // until either side ends
	})
	_, _ = io.Copy(client, server)
}

// balanceWithHAProxy runs the proxy of the compose files in dir, with this platform's DNS server.
func (pl *platform) balanceWithHAProxy(dir string) {
	pl.t.Helper()
	requireTools(pl.t, "haproxy")
	shipped, err := os.ReadFile(filepath.Join(dir, "haproxy.cfg"))
	require.NoError(pl.t, err)
	require.Contains(pl.t, string(shipped), "parse-resolv-conf")
	file := filepath.Join(pl.t.TempDir(), "haproxy.cfg")
	config := strings.Replace(string(shipped), "parse-resolv-conf", fmt.Sprintf("nameserver platform %s:53", platformIP), 1) +
		fmt.Sprintf("\nfrontend stats\n    bind %s\n    stats uri /\n    stats show-legends\n", haproxyStatsAddr)
	require.NoError(pl.t, os.WriteFile(file, []byte(config), 0o600))
	pl.hasHAProxy = true
	proxy := exec.CommandContext(pl.t.Context(), "haproxy", "-db", "-f", file)
	var log lockedBuffer
	proxy.Stderr = &log
	require.NoError(pl.t, proxy.Start())
	pl.running.Go(func() {
		if _ = proxy.Wait(); pl.t.Failed() { // it is killed
			pl.t.Logf("haproxy: %s", &log)
		}
	})
}
