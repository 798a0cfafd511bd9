package http2_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"
)

// testDomain is the suffix of the host names that routes match. These names are never resolved: all clients dial 127.0.0.1.
const testDomain = ".holon.test"

// testCertificate is used by all gateways and services.
var testCertificate selfSignedCert

type selfSignedCert struct {
	certFile, keyFile string
	pair              tls.Certificate
}

// newSelfSignedCert creates a certificate for 127.0.0.1 and the hosts in testDomain, and writes it to dir.
func newSelfSignedCert(dir string) (selfSignedCert, error) {
	s := selfSignedCert{certFile: filepath.Join(dir, "tls.crt"), keyFile: filepath.Join(dir, "tls.key")}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return s, err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"*" + testDomain}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0), IsCA: true, BasicConstraintsValid: true}
	public, certErr := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(certErr, keyErr,
		os.WriteFile(s.certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: public}), 0o600),
		os.WriteFile(s.keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600)); err != nil {
		return s, err
	}
	s.pair, err = tls.LoadX509KeyPair(s.certFile, s.keyFile)
	return s, err
}

func (s selfSignedCert) serverConfig() *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{s.pair}}
}

func (s selfSignedCert) clientConfig() *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(s.pair.Leaf)
	return &tls.Config{RootCAs: roots}
}
