package trust

import (
	"crypto/x509"
	"encoding/binary"
	"net"
	"slices"
	"time"

	"holon/transport/contract"
)

// OwnedBy makes the checks of local processes return why. With nil, every process on this machine counts as this user's.
func (a *PeerAuth) OwnedBy(why error) *PeerAuth {
	a.checkDialer = func(net.Conn) error { return why }
	a.checkListener = func(net.Addr) error { return why }
	a.checkSender = a.checkListener
	return a
}

// IssuedAt is like Issued, with the given clock.
func IssuedAt(a *Authority, s Subject, clock func() time.Time) Source {
	return &authoritySource{authority: func() (*Authority, error) { return a, nil }, subject: s, clock: clock}
}

// IssueFor issues a certificate for an existing private key.
func IssueFor(a *Authority, s Subject, pkcs8 []byte) (*Bundle, error) {
	key, err := parseKey(pkcs8)
	if err != nil {
		return nil, err
	}
	given, err := a.signNodeCertificate(s, key.Public(), time.Now(), time.Hour)
	if err != nil {
		return nil, err
	}
	given.key = key
	return newBundle(given)
}

// WithClock sets the clock for signing and verifying principals.
func (a *PeerAuth) WithClock(clock func() time.Time) *PeerAuth {
	a.principals.now = clock
	return a
}

// IssueWithoutMarker issues a certificate as releases did that do not sign principals.
func IssueWithoutMarker(a *Authority, s Subject) (*Bundle, error) {
	b, err := a.Issue(s, time.Now(), time.Hour)
	if err != nil {
		return nil, err
	}
	template := nodeTemplate(a.Cluster(), s, b.From, b.Until)
	template.DNSNames = s.dnsNames()
	b.blocks.certs[0].Certificate, err = createCertificate(template, a.cert, b.blocks.key.Public(), a.key)
	if err != nil {
		return nil, err
	}
	return newBundle(b.blocks)
}

// DNSNames returns the DNS names in the bundle's certificate.
func (b *Bundle) DNSNames() []string { return b.tlsCert.Leaf.DNSNames }

// VerifiedPeer returns a peer with a valid certificate, without opening a connection.
func (a *PeerAuth) VerifiedPeer(s Subject) *Peer {
	chain := &x509.Certificate{DNSNames: s.dnsNames()}
	return &Peer{Subject: s, creds: a.creds, principals: a.principals, certs: []*x509.Certificate{chain}, trustedWithoutCert: func() bool { return false }}
}

// VerifiedCacheKey returns the input under which a verified signature is cached.
func VerifiedCacheKey(who contract.Principal, w contract.Signature) string {
	until := int64(binary.BigEndian.Uint64([]byte(w.Text)))
	return string(appendText(appendText(appendStatement(nil, who, until), w.Text[8:]), w.By))
}

// MaxCacheEntries is the size limit of a signature cache.
const MaxCacheEntries = maxCacheEntries

// CachedSignatures returns how many of the node's own signatures are cached.
func (a *PeerAuth) CachedSignatures() int { return len(a.creds.signed.entries) }

// ClearCaches makes the node sign and verify all principals again.
func (a *PeerAuth) ClearCaches() {
	a.creds.signed.entries, a.creds.verified.entries = nil, nil
}

// NameOf returns the name in the certificate of an authority.
func NameOf(a *Authority) string { return a.cert.Subject.CommonName }

// Verify checks a bundle's certificate as a handshake does, regardless of whether that bundle's node would trust this one.
func (a *PeerAuth) Verify(of *Bundle) (Subject, error) {
	b, err := a.creds.bundle()
	if err != nil {
		return Subject{}, err
	}
	return b.verifyChain([]*x509.Certificate{of.tlsCert.Leaf}, time.Now())
}

// WithCertsOf returns the bundle with the certificates of another behind its own.
func (b *Bundle) WithCertsOf(other *Bundle) *Bundle {
	mixed := *b
	mixed.tlsCert.Certificate = slices.Concat(b.tlsCert.Certificate, other.tlsCert.Certificate)
	return &mixed
}
