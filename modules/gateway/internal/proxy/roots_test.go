package proxy_test

import (
	"crypto/x509"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/registry"
)

// TestCustomCertificateAuthorities checks that certificates from the configured authorities are accepted, and others are not.
func TestCustomCertificateAuthorities(t *testing.T) {
	t.Parallel()
	secure := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	t.Cleanup(secure.Close)
	own := x509.NewCertPool()
	own.AddCert(secure.Certificate())
	u := &upstream{Server: secure}
	lease := leased("shop", "1", "1.0.0", u, func(i *registry.Instance) {
		i.Address, i.Metadata = strings.TrimPrefix(u.URL, "https://"), map[string]string{"scheme": "https"}
	})
	for _, roots := range []*x509.CertPool{own, x509.NewCertPool()} {
		f := newFrontWith(t, func(p *proxy.Params) { p.Roots = roots }, to("fixed", "/fixed", u), toService("leased", "/leased", "shop"))
		f.follow(lease)
		for _, path := range []string{"/fixed", "/leased"} {
			got := f.request("GET", path, "")
			if roots == own {
				require.Equal(t, 200, got.code, got.body)
				continue
			}
			require.Equal(t, 503, got.code)
			require.Contains(t, got.body, "its certificate is from an unknown authority (ca_file)")
		}
	}
}

// TestSecureInstanceComesLate checks that a retry uses TLS for an instance that was added after the request began on the fast path.
func TestSecureInstanceComesLate(t *testing.T) {
	t.Parallel()
	secure := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	secure.Config.ErrorLog = log.New(io.Discard, "", 0) // probes close their connections without a handshake
	secure.StartTLS()
	t.Cleanup(secure.Close)
	own := x509.NewCertPool()
	own.AddCert(secure.Certificate())
	f := newFrontWith(t, func(p *proxy.Params) { p.Roots = own }, toService("shop", "/shop", "shop"))
	open := newUpstream(t, func(w http.ResponseWriter, _ *http.Request) {
		f.router.ApplyRegistryChanges([]registry.Change{leased("shop", "2", "1.0.0", &upstream{Server: secure}, func(i *registry.Instance) {
			i.Address, i.Metadata = strings.TrimPrefix(secure.URL, "https://"), map[string]string{"scheme": "https"}
		})})
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	f.follow(leased("shop", "1", "1.0.0", open))
	require.Equal(t, 200, f.request("GET", "/shop", "").code)
}
