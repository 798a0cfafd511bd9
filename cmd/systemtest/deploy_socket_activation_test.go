package systemtest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// activationSocket is a listening socket that the test keeps open and passes to each process, as systemd does.
type activationSocket struct {
	file *os.File
	URL  string
}

func openSocket(t *testing.T) *activationSocket {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	file, err := ln.(*net.TCPListener).File()
	require.NoError(t, err)
	require.NoError(t, ln.Close())
	t.Cleanup(func() { require.NoError(t, file.Close()) })
	return &activationSocket{file, "http://" + ln.Addr().String()}
}

// passAs returns a function that passes the socket to a command under a name.
func (s *activationSocket) passAs(name string) func(*exec.Cmd) { return passSockets(name, s.file) }

// passSockets returns a function that passes sockets to a command. names are separated by colons. The command runs through a shell,
// because LISTEN_PID must be its own process id.
func passSockets(names string, files ...*os.File) func(*exec.Cmd) {
	return func(c *exec.Cmd) {
		for name := range strings.SplitSeq(names, ":") {
			nodetest.RemoveFlags(c, "--"+name+"-addr")
		}
		c.ExtraFiles = files
		c.Env = append(c.Env, fmt.Sprintf("LISTEN_FDS=%d", len(files)), "LISTEN_FDNAMES="+names)
		c.Args = append([]string{"sh", "-c", `LISTEN_PID=$$ exec "$0" "$@"`, c.Path}, c.Args[1:]...)
		c.Path = "/bin/sh"
	}
}

// TestRestartsWithSocketActivation checks that 16 restarts behind an inherited socket fail no request, and lose or double no order.
// Half of the 200 requests a second are orders without an idempotency key.
func TestRestartsWithSocketActivation(t *testing.T) {
	testenv.Deep(t)
	const restarts = 16
	dir, s := t.TempDir(), openSocket(t)
	begin := func() *process {
		p := launchWith(t, dir, s.passAs("http"))
		p.AwaitStarted()
		return p
	}
	node := begin()
	require.Equal(t, s.URL, node.URL)

	load := startLoad(t, streamLoad, s.URL)
	slowest := time.Duration(0)
	for range restarts {
		began := time.Now()
		node.Stop()
		node = begin()
		slowest = max(slowest, time.Since(began))
	}
	load.requireExact(node)
	load.requireNoFailures()
	t.Logf("the slowest of %d restarts took %s", restarts, slowest.Round(time.Millisecond))
}

// TestSocketsMustMatchPorts checks that a node accepts an inherited socket for its health port, and refuses one for a port that it
// does not open.
func TestSocketsMustMatchPorts(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for name, c := range map[string]struct{ socket, modules, want string }{
		"for a port that is not opened": {"http", "user", "a socket for the http port (LISTEN_FDS), but this node has no such port"},
		"for the health port":           {"health", "all", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openSocket(t)
			p := launchWith(t, t.TempDir(), s.passAs(c.socket), "-m", c.modules)
			if c.want == "" {
				p.AwaitStarted()
				(&apiClient{t: t, url: s.URL}).expect(200, "GET", "/readyz", "")
				return
			}
			require.Equal(t, exit.Config, p.Wait())
			p.AwaitOutput(c.want)
		})
	}
}

// unixSocket opens a Unix socket in dir, to be passed to a node.
func unixSocket(t *testing.T, dir, name string) (path string, file *os.File) {
	t.Helper()
	path = filepath.Join(dir, name)
	ln, err := net.Listen("unix", path)
	require.NoError(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	file, err = ln.(*net.UnixListener).File()
	require.NoError(t, err)
	t.Cleanup(func() { _ = file.Close() })
	return path, file
}

// TestSeveralSockets checks that a node serves every socket of a unit with several ListenStream= lines. The Unix socket has a trusted
// proxy, so each client behind it gets its own rate limit.
func TestSeveralSockets(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir, one, two := t.TempDir(), openSocket(t), openSocket(t)
	path, api := unixSocket(t, dir, "api.sock")
	_, admin := unixSocket(t, dir, "admin.sock")
	writeConfig(t, dir, "gateway:\n  trusted_proxies: [unix]\n  rate_limits: [{name: few, requests: 2, per: 1h}]\n")
	p := launchWith(t, dir, passSockets("http:http:http:admin", one.file, api, two.file, admin), "--config", filepath.Join(dir, "holon.yaml"))
	p.AwaitStarted()

	proxy := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", path)
	}}}
	t.Cleanup(proxy.CloseIdleConnections)
	through := func(client string) int {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://shop/health", nil)
		require.NoError(t, err)
		r.Header.Set("X-Forwarded-For", client)
		resp, err := proxy.Do(r)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	require.Equal(t, []int{200, 200, 429, 200}, []int{through("203.0.113.1"), through("203.0.113.1"), through("203.0.113.1"), through("203.0.113.2")})
	(&apiClient{t: t, url: one.URL}).expect(200, "GET", "/health", "")
	(&apiClient{t: t, url: two.URL}).expect(200, "GET", "/health", "")
	for _, at := range []string{strings.TrimPrefix(one.URL, "http://"), strings.TrimPrefix(two.URL, "http://"), path} {
		p.AwaitOutput(at) // the node prints each address
	}
	p.Stop()
}

// TestServiceManager checks that a node sends READY=1 and STOPPING=1 to its service manager.
func TestServiceManager(t *testing.T) {
	t.Parallel()
	m := startServiceManager(t)
	p := launchWith(t, t.TempDir(), m.attach)
	require.Equal(t, "READY=1", m.nextMessage(t))
	p.AwaitStarted()
	p.Signal(syscall.SIGTERM)
	require.Equal(t, "STOPPING=1", m.nextMessage(t))
	require.Equal(t, exit.OK, p.Wait())
}
