package trust

import (
	"context"
	"crypto/x509"
	"encoding/binary"
	"net"
	"slices"
	"time"

	"holon/transport/contract"
)

// OwnedBy has a door believe that all processes of this machine belong to this user, or to another where why says so.
func (a *PeerAuth) OwnedBy(why error) *PeerAuth {
	a.checkDialer = func(net.Conn) error { return why }
	a.checkListener = func(net.Addr) error { return why }
	a.checkSender = a.checkListener
	return a
}

// IssuedAt is Issued by another clock.
func IssuedAt(a *Authority, s Subject, clock func() time.Time) Source {
	return &authoritySource{authority: func() (*Authority, error) { return a, nil }, subject: s, clock: clock}
}

// IssueFor makes the certificate for a key that somebody else has made.
func IssueFor(a *Authority, s Subject, pkcs8 []byte) (*Bundle, error) {
	key, err := parseKey(pkcs8)
	if err != nil {
		return nil, err
	}
	given, err := a.certify(s, key.Public(), time.Now(), time.Hour)
	if err != nil {
		return nil, err
	}
	given.key = key
	return newBundle(given)
}

// WithClock has a door go by another clock.
func (a *PeerAuth) WithClock(clock func() time.Time) *PeerAuth {
	a.principals.now = clock
	return a
}

// IssueLegacy makes what nodes had before gateways gave their word.
func IssueLegacy(a *Authority, s Subject) (*Bundle, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	given, err := a.certify(s, key.Public(), time.Now(), time.Hour)
	if err != nil {
		return nil, err
	}
	given.key = key
	return newBundle(given)
}

// RenewLegacy is Renew of a release before gateways gave their word.
func (b *Bundle) RenewLegacy(ctx context.Context, dial DialFunc, addr string) (*Bundle, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	return requestCertificate(ctx, dial, addr, b.tlsCert, func([]*x509.Certificate) error { return nil }, joinRequest{Node: b.Node, Modules: b.Modules}, key)
}

// VerifiedPeer is a node that has shown a good certificate, without a connection.
func (a *PeerAuth) VerifiedPeer(s Subject) *Peer {
	chain := &x509.Certificate{DNSNames: append(s.dnsNames(), signingMarker)}
	return &Peer{Subject: s, creds: a.creds, principals: a.principals, certs: []*x509.Certificate{chain}, trustedWithoutCert: func() bool { return false }}
}

// VerifiedCacheKey is by what a word is remembered that was found to be true.
func VerifiedCacheKey(who contract.Principal, w contract.Signature) string {
	until := int64(binary.BigEndian.Uint64([]byte(w.Text)))
	return string(appendText(appendText(appendPrincipal(nil, who, until), w.Text), w.By))
}

// MaxCacheEntries is how many words a door remembers.
const MaxCacheEntries = maxCacheEntries

// CachedSignatures returns how many words of its own a door remembers.
func (a *PeerAuth) CachedSignatures() int { return len(a.principals.signed.entries) }

// ClearCaches has a door give and check all words anew.
func (a *PeerAuth) ClearCaches() {
	a.principals.signed.entries, a.principals.verified.entries = nil, nil
}

// NameOf returns the name in the certificate of an authority.
func NameOf(a *Authority) string { return a.cert.Subject.CommonName }

// Verify checks the certificate of a bundle as a handshake does, whether or not its node would take that of the door.
func (a *PeerAuth) Verify(of *Bundle) (Subject, error) {
	b, err := a.creds.bundle()
	if err != nil {
		return Subject{}, err
	}
	return b.verify([]*x509.Certificate{of.tlsCert.Leaf}, time.Now())
}

// WithCertsOf returns the bundle with the certificates of another behind its own.
func (b *Bundle) WithCertsOf(other *Bundle) *Bundle {
	mixed := *b
	mixed.tlsCert.Certificate = slices.Concat(b.tlsCert.Certificate, other.tlsCert.Certificate)
	return &mixed
}
