package httpapi_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
)

// A chain that is cut after its first certificate still matches the key, but clients cannot verify it. All writes here have the same
// modification time, as writes within one tick of the file system's clock do.
func TestCertificateThatIsWrittenInPlace(t *testing.T) {
	t.Parallel()
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	certificate := func(serial int64) string {
		template := &x509.Certificate{SerialNumber: big.NewInt(serial)}
		raw, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
		require.NoError(t, err)
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw}))
	}
	certFile, keyFile := filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	require.NoError(t, os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
	require.NoError(t, os.WriteFile(certFile, []byte(certificate(1)), 0o600))
	synctest.Test(t, func(t *testing.T) {
		c, err := httpapi.LoadCertificate(certFile, keyFile, slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		writtenAt := time.Now()
		serialAfterWriting := func(text string) int64 {
			require.NoError(t, os.WriteFile(certFile, []byte(text), 0o600))
			require.NoError(t, os.Chtimes(certFile, writtenAt, writtenAt))
			<-time.After(time.Minute)
			return c.Leaf().SerialNumber.Int64()
		}
		chain := certificate(2) + certificate(3)
		require.EqualValues(t, 1, serialAfterWriting(chain[:len(chain)-100]))
		require.EqualValues(t, 1, serialAfterWriting(""))
		require.EqualValues(t, 2, serialAfterWriting(chain))
	})
}
