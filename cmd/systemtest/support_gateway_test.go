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

	"holon/modules/modulestest/testenv"
)

// upstreamOf is a service whose behaviour a test may change.
type upstreamOf struct {
	*httptest.Server
	asked atomic.Int64
	serve atomic.Pointer[http.HandlerFunc]
}

func newService(t *testing.T, h http.HandlerFunc) *upstreamOf {
	t.Helper()
	s := &upstreamOf{}
	s.serve.Store(&h)
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.asked.Add(1)
		(*s.serve.Load())(w, r)
	}))
	t.Cleanup(s.Close)
	return s
}

func fine(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "fine") }

func broken(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }

// gatewayTo starts a gateway with one route, /x, for everybody to the services.
func gatewayTo(t *testing.T, more string, services ...*upstreamOf) *process {
	t.Helper()
	testenv.Proof(t)
	testenv.SkipIfRace(t)
	text := "gateway:\n" + more + "  routes:\n    - name: x\n      path: /x\n      auth: none\n      upstreams:\n"
	for _, s := range services {
		text += "        - {url: '" + s.URL + "'}\n"
	}
	dir := t.TempDir()
	node := start(t, dir, "--config", configFile(t, dir, text))
	return node
}

// tally counts answers by status, 0 for none.
type tally struct {
	mu    sync.Mutex
	codes map[int]int
}

func (c *tally) add(code int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.codes == nil {
		c.codes = make(map[int]int)
	}
	c.codes[code]++
}

func (c *tally) take() map[int]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	was := c.codes
	c.codes = nil
	return was
}

// getOnce asks, within 5 s.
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

// clients ask one request after the other until stop is called, with a pause between two.
func clients(t *testing.T, n int, pause time.Duration, url string, into *tally) (stop func()) {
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

func routeTo(name, path, url string) string {
	return "    - {name: " + name + ", path: '" + path + "', auth: none, upstreams: [{url: '" + url + "'}]}\n"
}

// certify writes a certificate for a name and returns who believes in it.
func certify(t testing.TB, dir, name string) *x509.CertPool {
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
