package acme

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"time"
)

// keyPair is a certificate chain with its private key.
type keyPair struct {
	tls.Certificate
	// pem has the key and the chain in the form that is saved and sent to other gateways.
	pem []byte
}

// newKeyPair encodes and validates a certificate from the issuer.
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

// parseKeyPair parses a key and a chain from PEM. It fails if the key does not match the certificate.
func parseKeyPair(text []byte) (*keyPair, error) {
	c, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, err
	}
	return &keyPair{Certificate: c, pem: text}, nil
}

// notAfter returns when the certificate expires.
func (p *keyPair) notAfter() time.Time { return p.Leaf.NotAfter }

// serial returns the serial number in hexadecimal, or "" if p is nil.
func (p *keyPair) serial() string {
	if p == nil {
		return ""
	}
	return p.Leaf.SerialNumber.Text(16)
}

// newerThan reports whether p is newer than another certificate, which is valid from otherNotBefore to otherNotAfter. It compares the
// start of validity, because a newer certificate may have a shorter lifetime and so expire first. If either certificate has expired,
// it compares the expiry instead.
func (p *keyPair) newerThan(otherNotBefore, otherNotAfter time.Time) bool {
	if now := time.Now(); now.After(otherNotAfter) || now.After(p.notAfter()) {
		return p.notAfter().After(otherNotAfter)
	}
	return cmp.Or(p.Leaf.NotBefore.Compare(otherNotBefore), p.notAfter().Compare(otherNotAfter)) > 0
}

// shouldReplace reports whether the certificate is newer than old, which may be nil.
func (p *keyPair) shouldReplace(old *keyPair) bool {
	return old == nil || p.newerThan(old.Leaf.NotBefore, old.notAfter())
}
