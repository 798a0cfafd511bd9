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
func (d *PeerAuth) OwnedBy(why error) *PeerAuth {
	d.caller = func(net.Conn) error { return why }
	d.listener = func(net.Addr) error { return why }
	d.sender = d.listener
	return d
}

// IssuedAt is Issued by another clock.
func IssuedAt(a *Authority, s Subject, clock func() time.Time) Source {
	return &issued{authority: func() (*Authority, error) { return a, nil }, subject: s, clock: clock}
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

// At has a door go by another clock.
func (d *PeerAuth) At(clock func() time.Time) *PeerAuth {
	d.principals.now = clock
	return d
}

// IssueFormer makes what nodes had before gateways gave their word.
func IssueFormer(a *Authority, s Subject) (*Bundle, error) {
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

// RenewAsBefore is Renew of a release before gateways gave their word.
func (b *Bundle) RenewAsBefore(ctx context.Context, dial DialFunc, addr string) (*Bundle, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	return ask(ctx, dial, addr, b.pair, func([]*x509.Certificate) error { return nil }, joinRequest{Node: b.Node, Modules: b.Modules}, key)
}

// Known is a node that has shown a good certificate, without a connection.
func (d *PeerAuth) Known(s Subject) *Peer {
	shown := &x509.Certificate{DNSNames: append(s.names(), signsName)}
	return &Peer{Subject: s, creds: d.creds, principals: d.principals, shown: []*x509.Certificate{shown}, near: func() bool { return false }}
}

// Checked is by what a word is remembered that was found to be true.
func Checked(who contract.Principal, w contract.Signature) string {
	until := int64(binary.BigEndian.Uint64([]byte(w.Text)))
	return string(appendText(appendText(appendStatement(nil, who, until), w.Text), w.By))
}

// MaxWords is how many words a door remembers.
const MaxWords = maxWords

// Given returns how many words of its own a door remembers.
func (d *PeerAuth) Given() int { return len(d.principals.signed.known) }

// Forget has a door give and check all words anew.
func (d *PeerAuth) Forget() { d.principals.signed.known, d.principals.verified.known = nil, nil }

// NameOf returns the name in the certificate of an authority.
func NameOf(a *Authority) string { return a.cert.Subject.CommonName }

// Verify checks the certificate of a bundle as a handshake does, whether or not its node would take that of the door.
func (d *PeerAuth) Verify(of *Bundle) (Subject, error) {
	b, err := d.creds.bundle()
	if err != nil {
		return Subject{}, err
	}
	return b.verify([]*x509.Certificate{of.pair.Leaf}, time.Now())
}

// Showing returns the bundle with the certificates of another behind its own.
func (b *Bundle) Showing(other *Bundle) *Bundle {
	mixed := *b
	mixed.pair.Certificate = slices.Concat(b.pair.Certificate, other.pair.Certificate)
	return &mixed
}
