package check

import (
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// probeResult returns the reason why a probe of the target fails, or "".
func probeResult(t *testing.T, p *prober, target Target) string {
	t.Helper()
	if err := p.probe(t.Context(), target); err != nil {
		return err.Error()
	}
	return ""
}

func TestProbes(t *testing.T) {
	var lastQuery string
	app := http.NewServeMux()
	app.HandleFunc("/good", func(_ http.ResponseWriter, r *http.Request) { lastQuery = r.URL.RawQuery })
	app.HandleFunc("/bad", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	app.HandleFunc("/away", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/good", http.StatusFound) })
	app.HandleFunc("/long", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 1<<20)) })
	server := httptest.NewServer(app)
	defer server.Close()
	at := strings.TrimPrefix(server.URL, "http://")
	client, err := net.Dial("tcp", at) // its port refuses connections, and no other test can get it
	require.NoError(t, err)
	defer func() { _ = client.Close() }()

	p := newProber(nil, nil)
	require.Empty(t, probeResult(t, p, Target{Address: at, HTTP: "/good?deep=1"}))
	require.Equal(t, "deep=1", lastQuery)
	require.Empty(t, probeResult(t, p, Target{Address: at, HTTP: "/long"}))
	require.Equal(t, "it answers 503 to GET /bad", probeResult(t, p, Target{Address: at, HTTP: "/bad"}))
	require.Equal(t, "it answers 302 to GET /away", probeResult(t, p, Target{Address: at, HTTP: "/away"}), "a target says where to ask, nobody else")
	require.Empty(t, probeResult(t, p, Target{Address: at}))
	for _, path := range []string{"", "/good"} {
		require.Equal(t, "connection refused", probeResult(t, p, Target{Address: client.LocalAddr().String(), HTTP: path}))
		require.Equal(t, "its host name cannot be resolved", probeResult(t, p, Target{Address: "no..such..name:80", HTTP: path}))
	}
}

// TestProbesOfHTTPS checks probes over HTTPS, and the reasons for TLS failures.
func TestProbesOfHTTPS(t *testing.T) {
	quiet := func(s *httptest.Server) string {
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		at, err := url.Parse(s.URL)
		require.NoError(t, err)
		t.Cleanup(s.Close)
		return at.Host
	}
	ok := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	secure := httptest.NewTLSServer(ok)
	at, plain := quiet(secure), quiet(httptest.NewServer(ok))
	own := x509.NewCertPool()
	own.AddCert(secure.Certificate())

	require.Empty(t, probeResult(t, newProber(nil, own), Target{Address: at, TLS: true, HTTP: "/"}))
	require.Equal(t, "its certificate is from an unknown authority (ca_file)", probeResult(t, newProber(nil, x509.NewCertPool()), Target{Address: at, TLS: true, HTTP: "/"}))
	_, port, err := net.SplitHostPort(at)
	require.NoError(t, err)
	require.Equal(t, "its certificate is for another name", probeResult(t, newProber(nil, own), Target{Address: "localhost:" + port, TLS: true, HTTP: "/"}))
	require.Equal(t, "it does not speak TLS", probeResult(t, newProber(nil, own), Target{Address: plain, TLS: true, HTTP: "/"}))
	require.Equal(t, "it answers 400 to GET /", probeResult(t, newProber(nil, own), Target{Address: at, HTTP: "/"}))
}

// TestForbiddenAddressesAreNotProbed checks that a probe does not reveal whether a forbidden address responds, under any host name.
func TestForbiddenAddressesAreNotProbed(t *testing.T) {
	var asked atomic.Int32
	admin := httptest.NewUnstartedServer(nil)
	admin.Config.ConnState = func(net.Conn, http.ConnState) { asked.Add(1) }
	admin.Start()
	defer admin.Close()
	_, port, err := net.SplitHostPort(admin.Listener.Addr().String())
	require.NoError(t, err)
	p := newProber(func(_, address string, _ syscall.RawConn) error {
		if strings.HasSuffix(address, ":"+port) {
			return errors.New("it is ours")
		}
		return nil
	}, nil)
	for _, path := range []string{"", "/status"} {
		require.Equal(t, "it is ours", probeResult(t, p, Target{Address: "localhost:" + port, HTTP: path}))
	}
	require.Zero(t, asked.Load())
}
