package upgrade_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/upgrade"
)

// certificate returns a key with a certificate that is valid between two days, which count from today.
func certificate(t *testing.T, from, until int) string {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	template := &x509.Certificate{NotBefore: time.Now().AddDate(0, 0, from), NotAfter: time.Now().AddDate(0, 0, until)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})) +
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
}

func dataDirWith(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

func requireFile(t *testing.T, dir, name, want string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name))
	require.NoError(t, err)
	require.Equal(t, want, string(text), name)
}

func TestSharedFolderGetsTheBestFiles(t *testing.T) {
	t.Parallel()
	old := certificate(t, -30, 60)
	newest := certificate(t, -2, 4)
	expired := certificate(t, -1, -1)
	dir := dataDirWith(t, map[string]string{
		"nodes/a/acme/ca/missing.pem": old, "nodes/b/acme/ca/missing.pem": newest, "nodes/c/acme/ca/missing.pem": old,
		"nodes/a/acme/ca/renewed.pem": old, "acme/ca/renewed.pem": newest,
		"nodes/a/acme/ca/expired.pem": old, "acme/ca/expired.pem": expired,
		"nodes/a/acme/ca/damaged.pem": old, "acme/ca/damaged.pem": "damaged",
		"nodes/a/acme/ca/good.pem": expired, "nodes/b/acme/ca/good.pem": "damaged", "acme/ca/good.pem": old,
		"nodes/a/acme/ca/_account.pem": "of a", "acme/ca/_account.pem": "shared",
		"nodes/a/acme/staging/_account.pem": "of a",
	})
	errs := make([]error, 4)
	var nodes sync.WaitGroup
	for i := range errs {
		nodes.Go(func() { errs[i] = upgrade.MoveCertificates(dir) })
	}
	nodes.Wait()
	require.Equal(t, make([]error, len(errs)), errs)
	require.NoError(t, upgrade.MoveCertificates(dir))
	for name, want := range map[string]string{
		"ca/missing.pem": newest, "ca/renewed.pem": newest, "ca/expired.pem": old, "ca/damaged.pem": old, "ca/good.pem": old,
		"ca/_account.pem": "shared", "staging/_account.pem": "of a",
	} {
		requireFile(t, dir, "acme/"+name, want)
	}
}

func TestFailedMoveKeepsTheFile(t *testing.T) {
	t.Parallel()
	text := certificate(t, -1, 1)
	dir := dataDirWith(t, map[string]string{"nodes/a/acme/ca/shop.pem": text, "acme": "not a folder"})
	require.Error(t, upgrade.MoveCertificates(dir))
	require.NoError(t, os.Remove(filepath.Join(dir, "acme")))
	require.NoError(t, upgrade.MoveCertificates(dir))
	requireFile(t, dir, "acme/ca/shop.pem", text)
}
