package acme_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// site simulates a container that is replaced repeatedly: a series of nodes with different names use the same data dir.
type site struct {
	t       *testing.T
	proxy   *hostProxy
	issuer  *issuer
	dataDir string
	// node is the running node. starts counts the nodes that were started so far.
	node   *nodetest.Node
	starts int
}

func newSite(t *testing.T, requireEAB bool) *site {
	t.Helper()
	proxy := startHostProxy(t)
	return &site{t: t, proxy: proxy, issuer: startIssuer(t, 90*24*60*60, proxy.port(), requireEAB), dataDir: t.TempDir()}
}

// replaceNode kills the running node, and starts one with a new name. It adds settings to gateway.acme.
func (s *site) replaceNode(settings string, flags ...string) {
	s.t.Helper()
	if s.node != nil {
		s.node.Kill()
		<-s.proxy.target
	}
	config := filepath.Join(s.t.TempDir(), "holon.yaml")
	require.NoError(s.t, os.WriteFile(config, fmt.Appendf(nil, "ca_file: %s\ngateway: {acme: {hosts: [%s], accept_terms: true, directory: %q, %s}}\n",
		s.issuer.caFile, testHost, s.issuer.directoryURL, settings), 0o600))
	s.starts++
	s.node = nodetest.HolonProgram(s.t).Start(s.t, s.dataDir, append(flags, "--config", config, "--name", "container-"+strconv.Itoa(s.starts))...)
	s.proxy.target <- s.node.HTTPAddr()
}

// awaitNewCertificate waits until the node serves a certificate from the issuer that differs from old.
func (s *site) awaitNewCertificate(old *x509.Certificate) (served *x509.Certificate) {
	s.t.Helper()
	require.Eventually(s.t, func() bool {
		served = s.issuer.servedCertificate(s.node, testHost)
		return served != nil && !served.Equal(old)
	}, time.Minute, 50*time.Millisecond)
	return served
}

func (s *site) runCommand(args ...string) string {
	s.t.Helper()
	return string(nodetest.HolonProgram(s.t).Run(s.t, append(args, "--data-dir", s.dataDir)...))
}

// TestCertificateSurvivesNewContainers checks that successive nodes reuse the account and the certificate, also after a restore. They
// order a new certificate only after a revocation or a change of issuer.
func TestCertificateSurvivesNewContainers(t *testing.T) {
	t.Parallel()
	s := newSite(t, false)
	s.replaceNode("")
	first := s.awaitNewCertificate(nil)
	backup := filepath.Join(t.TempDir(), "backup")
	s.runCommand("backup", "--to", backup)
	s.replaceNode("")
	require.Equal(t, first, s.awaitNewCertificate(nil))
	s.node.Kill()
	s.runCommand("restore", "--from", backup, "--replace")
	s.replaceNode("")
	require.Equal(t, first, s.awaitNewCertificate(nil))
	s.node.AwaitOutput("the issuer has set the time to renew")
	require.NotZero(t, s.issuer.countResponses("draft-ietf-acme-ari-03 200"))
	require.Equal(t, 1, s.issuer.countResponses("order-plz 201"))

	s.issuer.revoke(first)
	s.replaceNode("")
	sendSIGHUP(s.node) // otherwise the next check is in six hours
	s.awaitNewCertificate(first)
	require.Equal(t, 2, s.issuer.countResponses("order-plz 201"))
	require.Equal(t, 1, s.issuer.countResponses("sign-me-up 201"))

	s.issuer = startIssuer(t, 3600, s.proxy.port(), false)
	s.issuer.setRewrite(func(_ *http.Request, w *httptest.ResponseRecorder) {
		w.Body = bytes.NewBuffer(bytes.ReplaceAll(w.Body.Bytes(), []byte(`"renewalInfo"`), []byte(`"unknown"`)))
	})
	s.replaceNode("")
	s.awaitNewCertificate(nil)
	require.Eventually(t, func() bool { return s.issuer.countResponses("dir 200") >= 2 }, time.Minute, 20*time.Millisecond)
	require.Zero(t, s.issuer.countResponses("draft-ietf-acme-ari-03 200"), "this issuer has no renewal information")
}

// TestExternalAccountBinding checks that the error for a missing or wrong binding names the settings. It also checks that the backoff
// survives a restart, and that a reload ends it.
func TestExternalAccountBinding(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	const key = "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"
	s := newSite(t, true)
	require.NoError(t, s.issuer.store.AddExternalAccountKeyByID("kid-1", key))
	s.replaceNode("")
	s.node.AwaitOutput("set gateway.acme.eab_key_id and gateway.acme.eab_hmac_key")

	s.replaceNode("eab_key_id: kid-1, eab_hmac_key: d3Jvbmcgd3Jvbmcgd3Jvbmcgd3Jvbmcgd3Jvbmcgd3Jvbmc")
	s.node.AwaitOutput("the next order of a certificate waits")
	s.runCommand("routes", "reload")
	s.node.AwaitOutput("are from this issuer, and still valid")

	file := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(file, []byte(key+"\n"), 0o600))
	s.replaceNode("eab_key_id: kid-1, eab_hmac_key_file: " + file)
	sendSIGHUP(s.node)
	first := s.awaitNewCertificate(nil)

	s.issuer.revoke(first)
	s.replaceNode("email: ops@example.com") // the account exists now, so the binding is no longer needed
	sendSIGHUP(s.node)
	s.awaitNewCertificate(first)
}

// TestRateLimited checks that neither a restart nor a reload makes a gateway order before the issuer's Retry-After time.
func TestRateLimited(t *testing.T) {
	t.Parallel()
	s := newSite(t, false)
	s.issuer.setRewrite(rateLimit)
	s.replaceNode("")
	s.node.AwaitOutput("no new certificate")
	s.replaceNode("")
	s.node.AwaitOutput("the next order of a certificate waits")
	s.runCommand("routes", "reload")
	s.node.AwaitOutput("as soon as the issuer allows")
	require.Regexp(t, "rateLimited.* the next attempt is at ", s.runCommand("describe"))
	require.Equal(t, 1, s.issuer.countResponses("order-plz 429"))
}

func rateLimit(_ *http.Request, w *httptest.ResponseRecorder) {
	if w.Code == http.StatusCreated && bytes.Contains(w.Body.Bytes(), []byte(`"finalize"`)) {
		w.Code, w.Body = http.StatusTooManyRequests, bytes.NewBufferString(`{"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many"}`)
		w.Header().Set("Retry-After", "43200")
	}
}

// TestRedirectToHTTPS checks that a plain HTTP request for the host is redirected and ends on HTTP/2. Other hosts get status 421.
func TestRedirectToHTTPS(t *testing.T) {
	t.Parallel()
	s := newSite(t, false)
	s.replaceNode("", "--http-redirect-addr", "127.0.0.1:0")
	s.awaitNewCertificate(nil)
	redirect := s.node.Addr("http.redirect")
	ports := map[string]string{testHost + ":80": redirect, testHost + ":443": s.node.HTTPAddr(), "other.example.com:80": redirect}
	transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{RootCAs: s.issuer.roots},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, ports[address])
		}}
	defer transport.CloseIdleConnections()
	for address, want := range map[string]string{"http://" + testHost + "/health": "HTTP/2.0 200", "http://other.example.com/health": "HTTP/1.1 421"} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
		require.NoError(t, err)
		response, err := (&http.Client{Transport: transport}).Do(r)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Equal(t, want, fmt.Sprint(response.Proto, " ", response.StatusCode))
	}
}
