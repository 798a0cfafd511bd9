package systemtest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// fakeUpstream is an HTTP service that counts its requests, and whose handler a test may replace.
type fakeUpstream struct {
	*httptest.Server
	requests atomic.Int64
	handler  atomic.Pointer[http.HandlerFunc]
}

func newFakeUpstream(t *testing.T, h http.HandlerFunc) *fakeUpstream {
	t.Helper()
	s := &fakeUpstream{}
	s.handler.Store(&h)
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.requests.Add(1)
		(*s.handler.Load())(w, r)
	}))
	t.Cleanup(s.Close)
	return s
}

func respondOK(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "fine") }

func respond500(w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusInternalServerError)
}

// startGatewayTo starts a gateway with one public route, /x, to the services. more is further YAML for the gateway's section.
func startGatewayTo(t *testing.T, more string, services ...*fakeUpstream) *process {
	t.Helper()
	text := "gateway:\n" + more + "  routes:\n    - name: x\n      path: /x\n      auth: none\n      upstreams:\n"
	for _, s := range services {
		text += "        - {url: '" + s.URL + "'}\n"
	}
	dir := t.TempDir()
	node := start(t, dir, "--config", writeConfig(t, dir, text))
	return node
}

// statusCounts counts responses by status. 0 stands for no response.
type statusCounts struct {
	mu    sync.Mutex
	codes map[int]int
}

func (c *statusCounts) add(code int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.codes == nil {
		c.codes = make(map[int]int)
	}
	c.codes[code]++
}

func (c *statusCounts) take() map[int]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	was := c.codes
	c.codes = nil
	return was
}

// getOnce sends a GET and returns its status, or 0 if there is no response within 5 s.
func getOnce(client *http.Client, url string) int {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0
	}
	resp, err := client.Do(r)
	if err != nil {
		return 0
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
	return resp.StatusCode
}

// startClients starts n clients that each send one request after the other, with a pause, until stop is called.
func startClients(t *testing.T, n int, pause time.Duration, url string, into *statusCounts) (stop func()) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: n}}
	over := make(chan struct{})
	var running sync.WaitGroup
	for range n {
		running.Go(func() {
			for {
				into.add(getOnce(client, url))
				select {
				case <-over:
					return
				case <-time.After(pause):
				}
			}
		})
	}
	return func() {
		close(over)
		running.Wait()
		client.CloseIdleConnections()
	}
}

func routeYAML(name, path, url string) string {
	return "    - {name: " + name + ", path: '" + path + "', auth: none, upstreams: [{url: '" + url + "'}]}\n"
}

// writeCertificate writes a self-signed tls.crt and tls.key for a name, and returns a pool that trusts the certificate.
func writeCertificate(t testing.TB, dir, name string) *x509.CertPool {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	raw, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	require.NoError(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "tls.key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "tls.crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw}), 0o600))
	cert, err := x509.ParseCertificate(raw)
	require.NoError(t, err)
	pool := x509.NewCertPool()
	pool.AddCert(cert)
	return pool
}
