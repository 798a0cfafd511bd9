//go:build linux

package systemtest

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/node/credentials"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/peers/wire"
	"holon/transport/runtime/testkit/testenv"
)

// badPeer is a kind of peer that a node must refuse. Each kind has its own address, because a node throttles its log by address.
type badPeer struct {
	kind string
	from [4]byte
	// wantError is the error text that the peer must get, and wantLog the text that the node must log.
	wantError, wantLog string
	connect            func(context.Context, trust.DialFunc) error
}

// TestBadPeers checks that the node port refuses and counts many peers without valid credentials, leaks nothing, and keeps serving
// other nodes.
func TestBadPeers(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	each := 100
	if testenv.Proving() {
		each = 1000
	}
	onMachine(t, func(m *machine) {
		for i := range byte(9) {
			if err := setLoopbackAddress(i+1, [4]byte{10, 9, 0, i + 1}, true); err != nil {
				m.fail("address: %v", err)
			}
		}
		first, second := m.t.TempDir(), m.t.TempDir()
		m.run("a", first, "-m", "gateway,user", "--listen", "10.9.0.1")
		m.awaitMembers(first, "a", "a")
		printed, _ := m.runCommand(first, "token", "create", "-m", "order")
		_, line, _ := strings.Cut(strings.ReplaceAll(printed, "--listen auto", "--listen 10.9.0.2"), "holon run ")
		m.run("b", second, strings.Fields(line)...)
		m.awaitMembers(second, "b", "a", "b")
		const web, admin = "127.0.0.1:8080", "127.0.0.1:7948"
		_, ada := m.signUp(web)
		order := func() { m.expect(web, 201, "POST", "/orders", ada, oneBookOrder) }
		order()
		_, after, _ := strings.Cut(line, "--token ")
		used, err := trust.ParseToken(strings.Fields(after)[0])
		if err != nil {
			m.fail("%v", err)
		}
		authority, err := credentials.ReadAuthority(first + "/holon-data")
		if err != nil {
			m.fail("%v", err)
		}
		for _, p := range badPeers(m, authority, used) {
			before := m.readStats(admin)
			m.connectBadPeers(p, "10.9.0.1:7947", each, order)
			now := m.readStats(admin)
			if n := now.refused - before.refused; n != float64(each) {
				m.fail("%s: %v of %d were counted", p.kind, n, each)
			}
			peer := "peer=" + net.IP(p.from[:]).String() + " "
			line := m.running["a"].AwaitOutputMatch(".*" + regexp.QuoteMeta(peer) + ".*")[0]
			if lines := m.running["a"].CountInOutput(peer); lines > each/20 || !strings.Contains(line, p.wantLog) {
				m.fail("%s: %d lines, and the first should have %q: %s", p.kind, lines, p.wantLog, line)
			}
			if now.heap > before.heap+1<<20 || now.goroutines > before.goroutines+10 {
				m.fail("%s: something is left of them: %+v, before %+v", p.kind, now, before)
			}
			m.t.Logf("%s: %.2f ms of CPU each, %s", p.kind, (now.cpu-before.cpu)*1000/float64(each), line)
		}
	})
}

// badPeers returns every kind of bad peer.
func badPeers(m *machine, authority *trust.Authority, used trust.Token) []badPeer {
	forged, err := trust.NewAuthority(authority.Cluster())
	if err != nil {
		m.fail("%v", err)
	}
	other, err := trust.NewAuthority("elsewhere")
	if err != nil {
		m.fail("%v", err)
	}
	order := trust.Subject{Node: "c", Modules: []string{"order"}}
	bundle := func(a *trust.Authority, from time.Duration) *trust.Bundle {
		b, err := a.Issue(order, time.Now().Add(from), trust.Lifetime)
		if err != nil {
			m.fail("%v", err)
		}
		return b
	}
	// node verifies the server's certificate, as a real node does. careless does not, so it reaches the server's check.
	node := func(b *trust.Bundle) func(context.Context, trust.DialFunc) error {
		auth, err := trust.NewPeerAuth(staticBundle{b}, false)
		if err != nil {
			m.fail("%v", err)
		}
		return func(ctx context.Context, dial trust.DialFunc) error { return handshake(ctx, auth.Dial(dial)) }
	}
	careless := func(b *trust.Bundle, newest uint16) func(context.Context, trust.DialFunc) error {
		text, err := b.Encode()
		if err != nil {
			m.fail("%v", err)
		}
		own, err := tls.X509KeyPair(text, text)
		if err != nil {
			m.fail("%v", err)
		}
		return func(ctx context.Context, dial trust.DialFunc) error {
			return handshake(ctx, func(ctx context.Context, network, addr string) (net.Conn, error) {
				c, err := dial(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				secured := tls.Client(c, &tls.Config{Certificates: []tls.Certificate{own}, InsecureSkipVerify: true, MaxVersion: newest})
				return secured, secured.HandshakeContext(ctx)
			})
		}
	}
	return []badPeer{
		{"another authority", [4]byte{10, 9, 0, 3}, "holon token create", "which this node does not know", careless(bundle(forged, 0), 0)},
		{"another cluster", [4]byte{10, 9, 0, 4}, "holon token create", "which this node does not know", careless(bundle(other, 0), 0)},
		{"ended", [4]byte{10, 9, 0, 5}, "its certificate ended at", "its certificate ended at", node(bundle(authority, -2*trust.Lifetime))},
		{"not yet", [4]byte{10, 9, 0, 6}, "is a clock wrong?", "is a clock wrong?", node(bundle(authority, trust.Lifetime))},
		{"TLS 1.2", [4]byte{10, 9, 0, 7}, "protocol version", "unsupported versions", careless(bundle(authority, 0), tls.VersionTLS12)},
		{"plain", [4]byte{10, 9, 0, 8}, "holon token create", "needs a certificate of this cluster", handshake},
		{"a used token", [4]byte{10, 9, 0, 9}, "the token was used by b", "the token was used by b", func(ctx context.Context, dial trust.DialFunc) error {
			key, err := trust.NewKey()
			if err != nil {
				return err
			}
			_, err = used.Join(ctx, dial, "10.9.0.1:7947", "", order, key)
			return err
		}},
	}
}

// staticBundle is a certificate source that is never renewed.
type staticBundle struct{ b *trust.Bundle }

func (f staticBundle) Bundle() (*trust.Bundle, error) { return f.b, nil }

// handshake opens a connection as a node does. It returns an error even if the connection is accepted.
func handshake(ctx context.Context, dial trust.DialFunc) error {
	metrics, err := wire.NewMetrics(prometheus.NewRegistry())
	if err != nil {
		return err
	}
	c, err := wire.Dial(ctx, wire.DialParams{
		Addr: "10.9.0.1:7947", Dial: dial, Hello: func() wire.Hello { return wire.Hello{Node: "c", Boot: "boot"} },
		Limits: wire.DefaultLimits(), Log: slog.New(slog.DiscardHandler), Metrics: metrics,
	})
	if err == nil {
		err = errors.Join(errors.New("it was let in"), c.Close())
	}
	return err
}

// connectBadPeers connects as a bad peer each times, 32 at a time, and calls order after every tenth.
func (m *machine) connectBadPeers(p badPeer, addr string, each int, order func()) {
	var knocking sync.WaitGroup
	defer knocking.Wait()
	places, wrong := make(chan struct{}, 32), make(chan error, each)
	for i := range each {
		places <- struct{}{}
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IP(p.from[:])}, Timeout: time.Minute}
		c, err := d.Dial("tcp", addr) // dial here: only this thread is in the test's network
		if err != nil {
			m.fail("%s: %v", p.kind, err)
		}
		knocking.Go(func() {
			ctx, done := context.WithTimeout(context.Background(), time.Minute)
			defer done()
			if err := p.connect(ctx, func(context.Context, string, string) (net.Conn, error) { return c, nil }); err == nil || !strings.Contains(err.Error(), p.wantError) {
				wrong <- err
			}
			_ = c.Close()
			<-places
		})
		if i%10 == 0 {
			order()
		}
	}
	knocking.Wait()
	if len(wrong) > 0 {
		m.fail("%s: %d were not told %q, but: %v", p.kind, len(wrong), p.wantError, <-wrong)
	}
}

// nodeStats are the metrics of a node that bad peers could affect.
type nodeStats struct{ refused, heap, goroutines, cpu float64 }

func (m *machine) readStats(addr string) (v nodeStats) {
	m.expect(addr, 200, "GET", "/debug/pprof/heap?gc=1", "", "")
	text := string(m.expect(addr, 200, "GET", "/metrics", "", ""))
	for name, to := range map[string]*float64{
		`holon_wire_refused_total\{reason="unproved"\}`: &v.refused, "go_memstats_heap_alloc_bytes": &v.heap,
		"go_goroutines": &v.goroutines, "process_cpu_seconds_total": &v.cpu,
	} {
		found := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindStringSubmatch(text)
		if len(found) != 2 {
			m.fail("no metric %s", name)
		}
		var err error
		if *to, err = strconv.ParseFloat(found[1], 64); err != nil {
			m.fail("%s: %v", name, err)
		}
	}
	return v
}

// handshakeScript sends the opening bytes that a node of any release sends. It is in bash, which every user of the machine can run.
const handshakeScript = `exec 3<>/dev/tcp/$0/$1 && printf 'HOLON/1\n\0\0\0\3\1\0\0\0\0\0\0\0\0\1\1\1' >&3 && head -c 200 <&3 | tr -c '[:print:]' ' '`

// TestOtherLocalUsersAreRefused checks that the node port accepts local processes of the node's own user, and refuses those of other
// users. The node's user could read its token anyway.
func TestOtherLocalUsersAreRefused(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can run a program as another user")
	}
	node := start(t, t.TempDir())
	host, port, err := net.SplitHostPort(node.RPCAddr())
	require.NoError(t, err)
	say := func(who uint32, script string) string {
		c := exec.CommandContext(t.Context(), "bash", "-c", script, host, port)
		c.Dir = "/"
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: who, Gid: who}}
		out, err := c.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	require.Contains(t, say(0, handshakeScript), "order.cancel")
	refused := say(65534, handshakeScript)
	require.NotContains(t, refused, "order.cancel")
	require.Contains(t, refused, "belongs to user 65534 and this node to user 0")
	web := say(65534, `exec 3<>/dev/tcp/$0/$1 && printf 'GET / HTTP/1.1\r\nHost: a\r\n\r\n' >&3 && cat <&3`)
	require.Contains(t, web, "HTTP/1.1 403 Forbidden")
	require.Contains(t, web, "belongs to user 65534")
	node.AwaitOutput("reason=unproved")
	node.Stop()
}
