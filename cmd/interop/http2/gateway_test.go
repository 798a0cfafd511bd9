package http2_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// security says whether a server speaks TLS.
type security bool

const (
	withTLS   security = true
	cleartext security = false
)

func (s security) String() string {
	if s {
		return "tls"
	}
	return "cleartext"
}

func (s security) scheme() string {
	if s {
		return "https"
	}
	return "http"
}

// protocols is HTTP/2 alone, so that no test passes by falling back to HTTP/1.1.
func (s security) protocols() *http.Protocols {
	var p http.Protocols
	p.SetHTTP2(bool(s))
	p.SetUnencryptedHTTP2(!bool(s))
	return &p
}

// withAndWithoutTLS runs a test for both at once.
func withAndWithoutTLS(t *testing.T, test func(*testing.T, security)) {
	together(t, map[string]func(*testing.T){
		withTLS.String():   func(t *testing.T) { test(t, withTLS) },
		cleartext.String(): func(t *testing.T) { test(t, cleartext) },
	})
}

// listen opens a free port until the test ends.
func listen(t *testing.T) *net.TCPListener {
	t.Helper()
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	return ln
}

// gateway is a node of the real binary. The test holds its public socket, as systemd does, so the address survives a restart.
type gateway struct {
	security
	addr, dir string
	args      []string
	socket    *os.File
	client    *http.Client

	cmd *exec.Cmd
	// ended is closed when the process has ended. Only then may log and exit be read.
	ended chan struct{}
	log   strings.Builder
	exit  error
}

// startGateway runs a node with these routes, each a YAML mapping, until the test ends.
func startGateway(t *testing.T, s security, routes []string, args ...string) *gateway {
	t.Helper()
	ln := listen(t)
	socket, err := ln.File()
	require.NoError(t, err)
	g := &gateway{security: s, addr: ln.Addr().String(), dir: t.TempDir(), socket: socket,
		client: &http.Client{Timeout: limit, Transport: &http.Transport{Protocols: s.protocols(), TLSClientConfig: certificate.client()}}}
	port := "http2: always"
	if s == withTLS {
		port = fmt.Sprintf("tls: {cert_file: %q, key_file: %q}", certificate.certFile, certificate.keyFile)
	}
	config := filepath.Join(g.dir, "holon.yaml")
	text := fmt.Sprintf("ca_file: %q\ngateway:\n  %s\n  routes:\n    - %s\n", certificate.certFile, port, strings.Join(routes, "\n    - "))
	require.NoError(t, os.WriteFile(config, []byte(text), 0o600))
	g.args = append([]string{"run", "--config", config, "--data-dir", g.dir, "--name", "n1",
		"--admin-addr", "127.0.0.1:0", "--node-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0"}, args...)
	t.Cleanup(func() {
		g.client.CloseIdleConnections()
		g.kill()
		_ = socket.Close()
		require.NotContains(t, g.log.String(), "panic")
		if t.Failed() {
			t.Log(g.log.String())
		}
	})
	g.start(t)
	return g
}

// environment lacks the settings that a developer has for other nodes.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "HOLON_") || strings.HasPrefix(e, "OTEL_") })
}

// start returns when the node is ready.
func (g *gateway) start(t *testing.T) {
	t.Helper()
	// LISTEN_PID must be the id of the new process, which only that process knows.
	cmd := exec.Command("sh", append([]string{"-c", `LISTEN_PID=$$ exec "$0" "$@"`, holon}, g.args...)...)
	cmd.Env, cmd.ExtraFiles = append(environment(), "LISTEN_FDS=1", "LISTEN_FDNAMES=http"), []*os.File{g.socket}
	log, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	ready, ended := make(chan struct{}), make(chan struct{})
	g.cmd, g.ended = cmd, ended
	go func() {
		defer close(ended)
		for lines := bufio.NewScanner(log); lines.Scan(); {
			fmt.Fprintln(&g.log, lines.Text())
			var line struct{ Msg string }
			if json.Unmarshal(lines.Bytes(), &line) == nil && line.Msg == "node ready" {
				close(ready)
			}
		}
		g.exit = cmd.Wait()
	}()
	select {
	case <-ready:
	case <-ended:
		require.Fail(t, "the node has ended", "%v", g.exit)
	case <-time.After(limit):
		require.Fail(t, "the node is not ready")
	}
}

func (g *gateway) kill() {
	if g.cmd != nil {
		_ = g.cmd.Process.Kill() // it may have ended
		<-g.ended
	}
}

// terminate asks the node to stop.
func (g *gateway) terminate(t *testing.T) {
	t.Helper()
	require.NoError(t, g.cmd.Process.Signal(syscall.SIGTERM))
}

// wait returns when the node has stopped without an error.
func (g *gateway) wait(t *testing.T) {
	t.Helper()
	select {
	case <-g.ended:
		require.NoError(t, g.exit)
	case <-time.After(limit):
		require.Fail(t, "the node does not stop")
	}
}

// send makes a request by HTTP/2 and returns the body of a 2xx response.
func (g *gateway) send(method, path, token, body string) (string, error) {
	r, err := http.NewRequest(method, g.scheme()+"://"+g.addr+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.Header.Set("Content-Type", "application/json")
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := g.client.Do(r)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
	}
	return string(text), err
}

// leaseKey returns an API key that may register every service.
func (g *gateway) leaseKey(t *testing.T) string {
	t.Helper()
	_, err := g.send(http.MethodPost, "/users", "", `{"name":"Ada","email":"ada@example.com","password":"correct horse"}`)
	require.NoError(t, err)
	cmd := exec.Command(holon, "apikey", "create", "--config", "none", "--data-dir", g.dir, "--owner", "ada@example.com", "--name", "leases", "--scope", "registry:*")
	var complaint strings.Builder
	cmd.Env, cmd.Stderr = environment(), &complaint
	key, err := cmd.Output()
	require.NoError(t, err, complaint.String())
	return strings.TrimSpace(string(key))
}
