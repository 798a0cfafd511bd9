package http2_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// tlsMode is true if a server uses TLS.
type tlsMode bool

const (
	withTLS   tlsMode = true
	cleartext tlsMode = false
)

func (s tlsMode) String() string {
	if s {
		return "tls"
	}
	return "cleartext"
}

func (s tlsMode) scheme() string {
	if s {
		return "https"
	}
	return "http"
}

// protocols allows only HTTP/2, so that no test passes by falling back to HTTP/1.1.
func (s tlsMode) protocols() *http.Protocols {
	var p http.Protocols
	p.SetHTTP2(bool(s))
	p.SetUnencryptedHTTP2(!bool(s))
	return &p
}

// withAndWithoutTLS runs a test in both modes concurrently.
func withAndWithoutTLS(t *testing.T, test func(*testing.T, tlsMode)) {
	runConcurrently(t, map[string]func(*testing.T){
		withTLS.String():   func(t *testing.T) { test(t, withTLS) },
		cleartext.String(): func(t *testing.T) { test(t, cleartext) },
	})
}

// listen listens on a free port until the test ends.
func listen(t *testing.T) *net.TCPListener {
	t.Helper()
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	return ln
}

// gateway is a node of the real binary. The test holds its public socket, as systemd does, so the address survives a restart.
type gateway struct {
	*nodetest.Node
	tlsMode
	addr   string
	client *http.Client
	// start runs the node, and returns when it is ready.
	start func()
}

// startGateway runs a node with these routes, each a YAML mapping, until the test ends.
func startGateway(t *testing.T, s tlsMode, routes []string, args ...string) *gateway {
	t.Helper()
	ln := listen(t)
	socket, err := ln.File()
	require.NoError(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	g := &gateway{tlsMode: s, addr: ln.Addr().String(),
		client: &http.Client{Timeout: waitTimeout, Transport: &http.Transport{Protocols: s.protocols(), TLSClientConfig: testCertificate.clientConfig()}}}
	port := "http2: always"
	if s == withTLS {
		port = fmt.Sprintf("tls: {cert_file: %q, key_file: %q}", testCertificate.certFile, testCertificate.keyFile)
	}
	dir := t.TempDir()
	config := filepath.Join(dir, "holon.yaml")
	text := fmt.Sprintf("ca_file: %q\ngateway:\n  %s\n  routes:\n    - %s\n", testCertificate.certFile, port, strings.Join(routes, "\n    - "))
	require.NoError(t, os.WriteFile(config, []byte(text), 0o600))
	holon := nodetest.HolonProgram(t)
	holon.Prepare = func(cmd *exec.Cmd) {
		nodetest.RemoveFlags(cmd, "--http-addr")
		// LISTEN_PID must be the PID of the new process, so a shell sets it and then execs the node.
		cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", `LISTEN_PID=$$ exec "$0" "$@"`}, cmd.Args...)
		cmd.Env, cmd.ExtraFiles = append(cmd.Env, "LISTEN_FDS=1", "LISTEN_FDNAMES=http"), []*os.File{socket}
	}
	g.start = func() {
		n := holon.Start(t, dir, append([]string{"--config", config}, args...)...)
		t.Cleanup(func() {
			g.client.CloseIdleConnections()
			n.Kill()
			n.RequireOutputLacks("panic")
		})
		g.Node = n
	}
	g.start()
	return g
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

// createRegistryKey returns an API key that may register every service.
func (g *gateway) createRegistryKey(t *testing.T) string {
	t.Helper()
	_, err := g.send(http.MethodPost, "/users", "", `{"name":"Ada","email":"ada@example.com","password":"correct horse"}`)
	require.NoError(t, err)
	return strings.TrimSpace(string(g.RunCommand("apikey", "create", "--owner", "ada@example.com", "--name", "leases", "--scope", "registry:*")))
}
