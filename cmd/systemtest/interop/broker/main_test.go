package broker_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/cmd/internal/process/nodetest"
)

// childPrograms has the programs that the test binary can run instead of the tests, by name. Register them in an init function.
var childPrograms = map[string]func(){}

const childVariable = "INTEROP_CHILD"

// parentPipe is a pipe that is never written to. Each child reads it as file descriptor 3, and exits at EOF. So the children end even
// if the test process is killed.
var parentPipe struct{ read, write *os.File }

func TestMain(m *testing.M) {
	if name := os.Getenv(childVariable); name != "" {
		if len(os.Args) == 1 || os.Args[1] == "run" { // the program's other commands exit by themselves
			go func() {
				_, _ = io.Copy(io.Discard, os.NewFile(3, "lifeline"))
				os.Exit(1)
			}()
		}
		childPrograms[name]()
		return
	}
	var err error
	if parentPipe.read, parentPipe.write, err = os.Pipe(); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m)
}

// childCommand returns the unstarted command for a child program. Its environment has no holon variables except those in env.
func childCommand(t testing.TB, name string, env ...string) *exec.Cmd {
	t.Helper()
	require.Contains(t, childPrograms, name)
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := nodetest.Program{Path: self, Env: append(env, childVariable+"="+name)}.Command()
	cmd.ExtraFiles = []*os.File{parentPipe.read}
	return cmd
}

// skipNotInstalled skips a test because a required program is missing. In CI it fails the test instead.
func skipNotInstalled(t testing.TB, program, advice string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("no %s is installed: %s", program, advice)
	}
	t.Skipf("skipped: no %s is installed: %s", program, advice)
}

// freePort returns a port on 127.0.0.1 that stays reserved while its server is down.
func freePort(t testing.TB) int { return int(netip.MustParseAddrPort(nodetest.ReserveAddr(t)).Port()) }

// certificateFiles has the paths of PEM files: a certificate authority, and two certificates that it signed.
type certificateFiles struct {
	ca string
	// serverCert is for 127.0.0.1 and localhost.
	serverCert, serverKey string
	// clientCert has the common name holon.
	clientCert, clientKey string
}

// newCertificates creates a certificate authority, a server certificate and a client certificate.
func newCertificates(t testing.TB) certificateFiles {
	t.Helper()
	dir := t.TempDir()
	write := func(name, kind string, der []byte) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
		return path
	}
	var authority *x509.Certificate
	var authorityKey *ecdsa.PrivateKey
	issue := func(name string, c *x509.Certificate) (certFile, keyFile string) {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		require.NoError(t, err)
		c.Subject, c.NotBefore, c.NotAfter = pkix.Name{CommonName: name}, time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
		if c.IsCA {
			authority, authorityKey = c, key
		}
		der, err := x509.CreateCertificate(rand.Reader, c, authority, key.Public(), authorityKey)
		require.NoError(t, err)
		private, err := x509.MarshalPKCS8PrivateKey(key)
		require.NoError(t, err)
		return write(name+".pem", "CERTIFICATE", der), write(name+".key", "PRIVATE KEY", private)
	}
	var f certificateFiles
	f.ca, _ = issue("authority", &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	f.serverCert, f.serverKey = issue("localhost", &x509.Certificate{
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	})
	f.clientCert, f.clientKey = issue("holon", &x509.Certificate{
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return f
}

// pool returns the authority as a pool.
func (f certificateFiles) pool(t testing.TB) *x509.CertPool {
	t.Helper()
	text, err := os.ReadFile(f.ca)
	require.NoError(t, err)
	pool := x509.NewCertPool()
	require.True(t, pool.AppendCertsFromPEM(text))
	return pool
}

// serverConfig returns the TLS configuration of a server that verifies a client certificate if one is presented.
func (f certificateFiles) serverConfig(t testing.TB) *tls.Config {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(f.serverCert, f.serverKey)
	require.NoError(t, err)
	return &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}, ClientCAs: f.pool(t), ClientAuth: tls.VerifyClientCertIfGiven}
}
