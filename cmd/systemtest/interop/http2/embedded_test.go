package http2_test

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd"
	"holon/cmd/internal/process/nodetest"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
)

// embeddedCluster runs a program with the module app in the test's process. The node front has the gateway. If the cluster is split,
// the node back runs app.
type embeddedCluster struct {
	front, back *cmd.Node
	// public is the gateway's own port.
	public *gateway

	program                    cmd.Program
	dir, gossipAddr, adminAddr string
}

func inBothModes(t *testing.T, test func(t *testing.T, split bool)) {
	runConcurrently(t, map[string]func(*testing.T){
		"one process": func(t *testing.T) { test(t, false) },
		"split":       func(t *testing.T) { test(t, true) },
	})
}

func startEmbedded(t *testing.T, split bool, options gatewayfx.Options, parts ...any) *embeddedCluster {
	t.Helper()
	c := &embeddedCluster{
		program: cmd.Program{Name: "app", Modules: []modules.Module{gatewayfx.With(options), modules.New(contract.Contract{Module: "app", Major: 1}, parts...)}},
		public:  &gateway{tlsMode: withTLS, addr: nodetest.ReserveAddr(t)}, dir: t.TempDir(), gossipAddr: nodetest.ReserveAddr(t), adminAddr: nodetest.ReserveAddr(t),
	}
	front := map[string]string{"name": "front", "gossip.addr": c.gossipAddr, "admin.addr": c.adminAddr, "http.addr": c.public.addr,
		"gateway.tls.cert_file": testCertificate.certFile, "gateway.tls.key_file": testCertificate.keyFile}
	if split {
		front["modules"] = "gateway"
	}
	if c.front = c.startNode(t, front); split {
		c.back = c.startNode(t, map[string]string{"name": "back", "modules": "app", "join": c.gossipAddr})
	}
	return c
}

func (c *embeddedCluster) startNode(t *testing.T, own map[string]string) *cmd.Node {
	t.Helper()
	settings := map[string]string{"data.dir": c.dir, "data.min_free": "0", "admin.addr": "127.0.0.1:0", "node.addr": "127.0.0.1:0", "gossip.addr": "127.0.0.1:0", "log.level": "warn"}
	maps.Copy(settings, own)
	node, err := c.program.Start(t.Context(), cmd.StartOptions{Settings: settings, Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Stop()) })
	return node
}

// awaitMetric waits for a line of the gateway's metrics. A request is counted only after its response.
func (c *embeddedCluster) awaitMetric(t *testing.T, line string) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for until := time.Now().Add(waitTimeout); ; <-time.After(20 * time.Millisecond) {
		resp, err := client.Get("http://" + c.adminAddr + "/metrics")
		require.NoError(t, err)
		text, err := io.ReadAll(resp.Body)
		require.NoError(t, errors.Join(err, resp.Body.Close()))
		if counts := regexp.MustCompile(`(?m)^holon_http_requests_total.*`).FindAllString(string(text), -1); slices.Contains(counts, line) || time.Now().After(until) {
			require.Contains(t, counts, line)
			return
		}
	}
}

// startOwnServer runs an application's own server, which accepts a client certificate. A timeout of 0 is none.
func startOwnServer(t *testing.T, h http.Handler, timeout time.Duration) *gateway {
	server := httptest.NewUnstartedServer(h)
	server.EnableHTTP2, server.TLS = true, testCertificate.serverConfig()
	server.TLS.NextProtos, server.TLS.ClientAuth = []string{"h2", "http/1.1"}, tls.RequestClientCert
	server.Config.ReadHeaderTimeout, server.Config.ReadTimeout, server.Config.WriteTimeout = waitTimeout, timeout, timeout
	server.Config.ErrorLog = log.New(t.Output(), "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return &gateway{tlsMode: withTLS, addr: server.Listener.Addr().String()}
}

// newClient returns a client with a certificate, for one major version of HTTP. It follows no redirect.
func newClient(t *testing.T, version int) *http.Client {
	transport := &http.Transport{TLSClientConfig: testCertificate.clientConfig(), Protocols: new(http.Protocols), ExpectContinueTimeout: waitTimeout}
	transport.TLSClientConfig.Certificates = []tls.Certificate{testCertificate.pair}
	transport.Protocols.SetHTTP1(version == 1)
	transport.Protocols.SetHTTP2(version == 2)
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: waitTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}
