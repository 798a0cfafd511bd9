package web

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

// certCheckInterval is how often the files of a certificate are looked at, at most.
const certCheckInterval = time.Second

// Certificate is a certificate and its key in two PEM files. New ones are taken up by themselves; a pair that cannot be used
// leaves the old one in place.
type Certificate struct {
	certFile, keyFile string
	log               *slog.Logger

	mu        sync.Mutex
	pair      *tls.Certificate
	modTimes  [2]time.Time
	checkedAt time.Time
}

// LoadCertificate reads the files. log is told of later pairs that are no good.
func LoadCertificate(certFile, keyFile string, log *slog.Logger) (*Certificate, error) {
	c := &Certificate{certFile: certFile, keyFile: keyFile, log: log, checkedAt: time.Now()}
	c.modTimes = c.readModTimes()
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("read the certificate %s with the key %s: %w", certFile, keyFile, err)
	}
	c.pair = &pair
	return c, nil
}

// Config is that of a server which shows the certificate.
func (c *Certificate) Config() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: c.get}
}

// Leaf returns the certificate that is in use, without those above it.
func (c *Certificate) Leaf() *x509.Certificate {
	pair, _ := c.get(nil) // it never fails
	return pair.Leaf
}

func (c *Certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.checkedAt) < certCheckInterval {
		return c.pair, nil
	}
	c.checkedAt = time.Now()
	modTimes := c.readModTimes()
	if modTimes == c.modTimes {
		return c.pair, nil
	}
	c.modTimes = modTimes
	pair, err := tls.LoadX509KeyPair(c.certFile, c.keyFile)
	if err != nil { // perhaps only one of the two has been written yet
		c.log.Warn("cannot use the new certificate, continuing with the old one", "file", c.certFile, "err", err)
		return c.pair, nil
	}
	c.pair = &pair
	c.log.Info("new certificate in use", "file", c.certFile)
	return c.pair, nil
}

// readModTimes are when the files were written, the zero time for one that is not there.
func (c *Certificate) readModTimes() (modTimes [2]time.Time) {
	for i, path := range [...]string{c.certFile, c.keyFile} {
		if info, err := os.Stat(path); err == nil {
			modTimes[i] = info.ModTime()
		}
	}
	return modTimes
}
