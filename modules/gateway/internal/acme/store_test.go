package acme_test

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/acme"
)

func servedCertificate(t *testing.T, k *acme.Manager) *x509.Certificate {
	t.Helper()
	c, err := handshakeFor(k, host)
	require.NoError(t, err)
	return c
}

// Nodes that share a data dir share one account and one certificate, even if they run at once and are not in one cluster.
func TestOneDataDir(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, dir := newGatewayGroup(t), t.TempDir()
		s.issuer.orderDuration, s.issuer.lifetime = 3*time.Second, 20*time.Minute
		alone := func(p *acme.Params) { p.Peers = func() ([]string, bool) { return nil, true } }
		all := []*acme.Manager{s.start("a", dir, alone), s.start("b", dir, alone), s.start("c", dir, alone)}
		for _, orders := range []int{1, 2} {
			advanceTime(30 * time.Second)
			require.Len(t, s.issuer.receivedOrders(), orders)
			require.Equal(t, servedCertificate(t, all[0]), servedCertificate(t, all[1]))
			require.Equal(t, servedCertificate(t, all[0]), servedCertificate(t, all[2]))
			advanceTime(s.issuer.lifetime / 2 * time.Duration(2-orders))
		}
		last := servedCertificate(t, all[0])
		for _, name := range []string{"a", "b", "c"} {
			s.stop(name)
		}
		require.Equal(t, last, servedCertificate(t, s.start("d", dir, nil)))
		advanceTime(s.issuer.lifetime / 2)
		require.Len(t, s.issuer.receivedOrders(), 3)
		for _, o := range s.issuer.receivedOrders() {
			require.Equal(t, s.issuer.receivedOrders()[0].account, o.account)
		}
	})
}

// The fixtures are from real nodes and Pebble, so their certificates are in the future of a test's clock and never due.
func fixture(t *testing.T, name string) (dir string, change func(*acme.Params)) {
	t.Helper()
	dir = t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", name))))
	directory, err := os.ReadFile(filepath.Join(dir, "directory"))
	require.NoError(t, err)
	return dir, func(p *acme.Params) { p.Directory, p.Hosts = string(directory), []string{host, "api.example.com"} }
}

func onlyFile(t *testing.T, pattern ...string) []byte {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(pattern...))
	require.NoError(t, err)
	require.Len(t, found, 1)
	text, err := os.ReadFile(found[0])
	require.NoError(t, err)
	return text
}

// An earlier release left an account and a certificate for each of three containers, of which "two" was the last. The newest
// certificate stays in use, with the first account. Neither is used for another issuer.
func TestEarlierRelease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGatewayGroup(t)
		dir, settings := fixture(t, "2de5c6d")
		text := onlyFile(t, dir, "nodes", "two", "acme", "*", host+".pem")
		newest, err := tls.X509KeyPair(text, text)
		require.NoError(t, err)
		block, _ := pem.Decode(onlyFile(t, dir, "nodes", "one", "acme", "*", "_account.pem"))
		account, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		require.NoError(t, err)

		require.Equal(t, newest.Leaf, servedCertificate(t, s.start("three", dir, settings)))
		advanceTime(time.Second)
		require.Equal(t, []order{{"api.example.com", account.(crypto.Signer).Public(), time.Now().Add(-time.Second)}}, s.issuer.receivedOrders())
		s.stop("three")

		require.NotEqual(t, newest.Leaf, servedCertificate(t, s.start("other", dir, nil)))
		require.NotEqual(t, s.issuer.receivedOrders()[0].account, s.issuer.receivedOrders()[1].account)
		s.stop("other")

		require.NoError(t, os.RemoveAll(filepath.Join(dir, "nodes")))
		require.Equal(t, newest.Leaf, servedCertificate(t, s.start("later", dir, settings)))
	})
}

// TestFormat1 reads a shared folder with a certificate, and with a backoff that the issuer asked for.
func TestFormat1(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGatewayGroup(t)
		dir, settings := fixture(t, "format1")
		k := s.start("a", dir, settings)
		require.NoError(t, servedCertificate(t, k).VerifyHostname(host))
		k.RetryFailedOrders()
		advanceTime(time.Minute)
		require.Empty(t, s.issuer.receivedOrders())
		require.Contains(t, k.CertificateStates()[1].Fault, "rateLimited")
	})
}

// TestUnwritableDataDir: a gateway that cannot save anything still waits after a failure, and still gets a certificate.
func TestUnwritableDataDir(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, dir := newGatewayGroup(t), t.TempDir()
		require.NoError(t, os.Symlink("nowhere", filepath.Join(dir, "acme")))
		s.issuer.failWith(errors.New("closed"))
		k := s.start("a", dir, nil)
		advanceTime(time.Minute)
		require.Len(t, s.issuer.receivedOrders(), 1)
		s.issuer.failWith(nil)
		advanceTime(2 * time.Minute)
		require.NoError(t, servedCertificate(t, k).VerifyHostname(host))
	})
}
