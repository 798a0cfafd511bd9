package acme_test

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/core"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"
)

// issuer is a Pebble ACME server that resolves every host name to 127.0.0.1.
type issuer struct {
	// directoryURL is the ACME directory. caFile has the certificate that clients must trust to connect to it.
	directoryURL, caFile string
	// roots verifies the certificates that Pebble issues.
	roots *x509.CertPool
	store *db.MemoryStore

	mu sync.Mutex
	// responseCounts counts responses by first path segment and status, such as "order-plz 201".
	responseCounts map[string]int
	// rewrite, if set, may alter each response.
	rewrite func(*http.Request, *httptest.ResponseRecorder)
}

func (i *issuer) countResponses(what string) int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.responseCounts[what]
}

func (i *issuer) setRewrite(change func(*http.Request, *httptest.ResponseRecorder)) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.rewrite = change
}

func (i *issuer) revoke(c *x509.Certificate) {
	i.store.RevokeCertificate(&core.RevokedCertificate{Certificate: i.store.GetCertificateBySerial(c.SerialNumber)})
}

// intercept wraps Pebble's handler, to rewrite and count its responses.
func (i *issuer) intercept(pebble http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		what, response := strings.Split(r.URL.Path, "/")[1], httptest.NewRecorder()
		pebble.ServeHTTP(response, r)
		i.mu.Lock()
		if i.rewrite != nil {
			i.rewrite(r, response)
		}
		i.responseCounts[fmt.Sprint(what, " ", response.Code)]++
		i.mu.Unlock()
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = response.Body.WriteTo(w) // fails if the gateway was killed
	})
}

// startIssuer starts Pebble, which validates challenges at the given port. With requireEAB, a new account needs an external account
// binding.
func startIssuer(t *testing.T, validSeconds uint64, port int, requireEAB bool) *issuer {
	t.Helper()
	quiet := log.New(io.Discard, "", 0)
	store := db.NewMemoryStore()
	authority := ca.New(quiet, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {ValidityPeriod: validSeconds}})
	front := wfe.New(quiet, store, va.New(quiet, 0, port, true, startDNSServer(t), store), authority, []string{"issuer.example"}, true, requireEAB, 0, 0)
	i := &issuer{caFile: filepath.Join(t.TempDir(), "issuer.pem"), roots: x509.NewCertPool(), store: store, responseCounts: make(map[string]int)}
	server := httptest.NewTLSServer(i.intercept(front.Handler()))
	t.Cleanup(server.Close)
	i.directoryURL = server.URL + wfe.DirectoryPath
	require.NoError(t, os.WriteFile(i.caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	i.roots.AddCert(authority.GetRootCert(0).Cert)
	return i
}

// startDNSServer starts a DNS server that resolves every name to 127.0.0.1, and returns its address.
func startDNSServer(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := &dns.Server{Listener: ln, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		reply := new(dns.Msg).SetReply(q)
		if q.Question[0].Qtype == dns.TypeA {
			reply.Answer = append(reply.Answer, &dns.A{Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.IPv4(127, 0, 0, 1)})
		}
		_ = w.WriteMsg(reply) // fails only if the client has disconnected
	})}
	go func() { _ = server.ActivateAndServe() }() // returns when the test closes the listener
	t.Cleanup(func() { _ = ln.Close() })
	return ln.Addr().String()
}
