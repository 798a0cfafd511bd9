package httpapi

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

// certCheckInterval is the minimum time between two checks of the certificate's files.
const certCheckInterval = time.Second

// Certificate is a TLS certificate and its key, read from two PEM files. It reloads the files when they change. If the new pair is
// unusable, it keeps the old pair.
type Certificate struct {
	certFile, keyFile string
	log               *slog.Logger

	mu        sync.Mutex
	pair      *tls.Certificate
	versions  [2]fileVersion
	checkedAt time.Time
}

// LoadCertificate reads the files. The results of later reloads go to log.
func LoadCertificate(certFile, keyFile string, log *slog.Logger) (*Certificate, error) {
	c := &Certificate{certFile: certFile, keyFile: keyFile, log: log, checkedAt: time.Now()}
	c.versions = c.readVersions()
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("read the certificate %s with the key %s: %w", certFile, keyFile, err)
	}
	c.pair = &pair
	return c, nil
}

// Config returns the TLS configuration of a server that presents the certificate.
func (c *Certificate) Config() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: c.getCertificate}
}

// Leaf returns the certificate that is in use, without its chain of issuers.
func (c *Certificate) Leaf() *x509.Certificate {
	pair, _ := c.getCertificate(nil) // getCertificate never fails
	return pair.Leaf
}

// getCertificate returns the current pair, after reloading it if a file has changed.
func (c *Certificate) getCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.checkedAt) < certCheckInterval {
		return c.pair, nil
	}
	c.checkedAt = time.Now()
	versions := c.readVersions()
	if versions == c.versions {
		return c.pair, nil
	}
	c.versions = versions
	pair, err := c.readCompletePair()
	if err != nil { // perhaps only one of the two files has been written so far
		c.log.Warn("cannot use the new certificate, continuing with the old one", "file", c.certFile, "err", err)
		return c.pair, nil
	}
	c.pair = &pair
	c.log.Info("new certificate in use", "file", c.certFile)
	return c.pair, nil
}

// readCompletePair fails for a chain that is only partly written. Its first certificate would match the key, but clients could not
// verify it.
func (c *Certificate) readCompletePair() (tls.Certificate, error) {
	chain, err := os.ReadFile(c.certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	if bytes.Count(chain, []byte("-----BEGIN CERTIFICATE-----")) > bytes.Count(chain, []byte("-----END CERTIFICATE-----")) {
		return tls.Certificate{}, errors.New("the file ends inside a certificate")
	}
	key, err := os.ReadFile(c.keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(chain, key)
}

// fileVersion changes when a file is written. It has the size, because emptying a file and filling it can leave the same time.
type fileVersion struct {
	modTime time.Time
	size    int64
}

// readVersions returns the versions of the two files. A missing file has the zero version.
func (c *Certificate) readVersions() (versions [2]fileVersion) {
	for i, path := range [...]string{c.certFile, c.keyFile} {
		if info, err := os.Stat(path); err == nil {
			versions[i] = fileVersion{info.ModTime(), info.Size()}
		}
	}
	return versions
}
