package acme

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"time"
)

// pair is a certificate with its key.
type pair struct {
	tls.Certificate
	// text is both as PEM, the form in which a pair is kept and told.
	text []byte
}

// newPair returns what an issuer has signed.
func newPair(c tls.Certificate) (*pair, error) {
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		return nil, err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	for _, der := range c.Certificate {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return parsePair(text)
}

// parsePair refuses a key that is of another certificate.
func parsePair(text []byte) (*pair, error) {
	c, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, err
	}
	return &pair{Certificate: c, text: text}, nil
}

// until is when the certificate ends.
func (p *pair) until() time.Time { return p.Leaf.NotAfter }

// serial is empty for a nil pair.
func (p *pair) serial() string {
	if p == nil {
		return ""
	}
	return p.Leaf.SerialNumber.Text(16)
}

// follows reports whether the certificate is newer than one that is valid between these times. The newer one may end earlier: issuers
// shorten their lifetimes, and revoke. So once either has ended, only the end counts.
func (p *pair) follows(since, until time.Time) bool {
	if now := time.Now(); now.After(until) || now.After(p.until()) {
		return p.until().After(until)
	}
	return cmp.Or(p.Leaf.NotBefore.Compare(since), p.until().Compare(until)) > 0
}

// replaces reports whether the certificate is newer than another, which may be nil.
func (p *pair) replaces(old *pair) bool {
	return old == nil || p.follows(old.Leaf.NotBefore, old.until())
}
