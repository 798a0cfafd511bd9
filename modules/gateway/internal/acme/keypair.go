package acme

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"time"
)

// keyPair is a certificate with its key.
type keyPair struct {
	tls.Certificate
	// pem is both as PEM, the form in which a pair is kept and told.
	pem []byte
}

// newKeyPair returns what an issuer has signed.
func newKeyPair(c tls.Certificate) (*keyPair, error) {
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		return nil, err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	for _, der := range c.Certificate {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return parseKeyPair(text)
}

// parseKeyPair refuses a key that is of another certificate.
func parseKeyPair(text []byte) (*keyPair, error) {
	c, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, err
	}
	return &keyPair{Certificate: c, pem: text}, nil
}

// notAfter is when the certificate ends.
func (p *keyPair) notAfter() time.Time { return p.Leaf.NotAfter }

// serial is empty for a nil pair.
func (p *keyPair) serial() string {
	if p == nil {
		return ""
	}
	return p.Leaf.SerialNumber.Text(16)
}

// newerThan reports whether the certificate is newer than one that is valid between these times. The newer one may end earlier: issuers
// shorten their lifetimes, and revoke. So once either has ended, only the end counts.
func (p *keyPair) newerThan(since, until time.Time) bool {
	if now := time.Now(); now.After(until) || now.After(p.notAfter()) {
		return p.notAfter().After(until)
	}
	return cmp.Or(p.Leaf.NotBefore.Compare(since), p.notAfter().Compare(until)) > 0
}

// replaces reports whether the certificate is newer than another, which may be nil.
func (p *keyPair) replaces(old *keyPair) bool {
	return old == nil || p.newerThan(old.Leaf.NotBefore, old.notAfter())
}
