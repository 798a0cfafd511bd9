package trust

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"slices"
	"time"
)

const (
	// Lifetime is how long a node's certificate lasts unless told otherwise.
	Lifetime = 90 * 24 * time.Hour
	// certBackdate is by how much the clocks of two machines may differ.
	certBackdate = time.Hour
)

// An authority counts at all times, whatever the clock said when it was made: its end is a decision, and no surprise. The end is what
// RFC 5280 has for certificates without one.
var (
	authorityNotBefore = time.Unix(0, 0)
	authorityNotAfter  = time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC)
)

// Authority signs the certificates of a cluster's nodes.
type Authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	// bridges are certificates of this key and of former ones, each by the authority before it, for nodes that know only that.
	bridges []certificate
	// previous are the authorities before this one, and secrets theirs.
	previous        []certificate
	previousSecrets []gossipSecret
	removals        []removal
}

// NewAuthority makes the authority of a cluster, which has the id as its name.
func NewAuthority(cluster string) (*Authority, error) {
	if err := CheckCluster(cluster); err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := authorityTemplate(cluster, "holon cluster "+cluster)
	a := &Authority{key: key}
	a.cert, err = createCertificate(template, template, &key.PublicKey, key)
	return a, err
}

func authorityTemplate(cluster, name string) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, URIs: []*url.URL{{Scheme: uriScheme, Host: cluster}},
		NotBefore: authorityNotBefore, NotAfter: authorityNotAfter,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
}

// ErrNoKey says that the key of an authority is kept elsewhere.
var ErrNoKey = errors.New("the key of the authority is kept elsewhere")

// ParseAuthority reads what Encode has written. Where there is the certificate alone, the error is ErrNoKey.
func ParseAuthority(text []byte) (*Authority, error) {
	b, err := parseBlocks(text)
	if err != nil {
		return nil, err
	}
	if b.key == nil && b.certs[0].IsCA {
		return nil, ErrNoKey
	}
	key, ok := b.key.(*ecdsa.PrivateKey)
	if !ok {
		return nil, errors.New("there is no key of an authority")
	}
	a := &Authority{key: key, previousSecrets: b.secrets, removals: b.removals}
	for _, c := range b.certs {
		switch own := key.PublicKey.Equal(c.PublicKey); {
		case !c.IsCA:
			return nil, errors.New("one of the certificates is a node's, not an authority's")
		case !selfSigned(c.Certificate):
			a.bridges = append(a.bridges, c)
		case own:
			a.cert = c.Certificate
		default:
			a.previous = append(a.previous, c)
		}
	}
	if a.cert == nil {
		return nil, errors.New("the key is not that of the certificate")
	}
	return a, nil
}

// ClusterOf returns the cluster of an authority whose key is kept elsewhere, empty where the text is something else.
func ClusterOf(text []byte) string {
	b, err := parseBlocks(text)
	if err != nil {
		return ""
	}
	return certCluster(b.certs[0].Certificate)
}

// Encode returns the authority as PEM text, with its key.
func (a *Authority) Encode() ([]byte, error) {
	return pemBlocks{certs: a.certs(), key: a.key, secrets: a.previousSecrets, removals: a.removals}.encode()
}

// certs are all that nodes are given.
func (a *Authority) certs() []certificate {
	return slices.Concat([]certificate{{Certificate: a.cert}}, a.bridges, a.previous)
}

// Cluster returns the id of the cluster.
func (a *Authority) Cluster() string { return certCluster(a.cert) }

// Issue makes a key and a certificate for a node.
func (a *Authority) Issue(s Subject, now time.Time, lifetime time.Duration) (*Bundle, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	return a.issue(s, key, now, lifetime)
}

func (a *Authority) issue(s Subject, key crypto.Signer, now time.Time, lifetime time.Duration) (*Bundle, error) {
	blocks, err := a.certify(s, key.Public(), now, lifetime, signingMarker)
	if err != nil {
		return nil, err
	}
	blocks.key = key
	return newBundle(blocks)
}

// NewKey makes the private key of a node.
func NewKey() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// certify gives a node all but its key: its certificate, the authority's, and the secret of gossip. More are further names of it.
func (a *Authority) certify(s Subject, public crypto.PublicKey, now time.Time, lifetime time.Duration, extraNames ...string) (blocks pemBlocks, err error) {
	if err := s.validate(); err != nil {
		return blocks, err
	}
	cert, err := createCertificate(nodeTemplate(a.Cluster(), s, now.Add(-certBackdate), now.Add(lifetime), extraNames...), a.cert, public, a.key)
	if err != nil {
		return blocks, err
	}
	own, err := a.gossipSecret()
	return pemBlocks{certs: append([]certificate{{Certificate: cert}}, a.certs()...), secrets: append([]gossipSecret{{value: own}}, a.previousSecrets...)}, err
}

func nodeTemplate(cluster string, s Subject, from, until time.Time, extraNames ...string) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: s.Node}, URIs: []*url.URL{nodeURI(cluster, s.Node)}, DNSNames: append(s.dnsNames(), extraNames...),
		NotBefore: from, NotAfter: until, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
}

// verifierBundle are a bundle that shows nothing, and knows the nodes of the cluster.
func (a *Authority) verifierBundle() *Bundle {
	return &Bundle{Cluster: a.Cluster(), blocks: pemBlocks{certs: a.certs()}}
}

// gossipSecret is the same for all nodes of the cluster, and tells nothing of the key that it comes from.
func (a *Authority) gossipSecret() ([]byte, error) {
	key, err := a.key.Bytes()
	if err != nil {
		return nil, err
	}
	return hkdf.Key(sha256.New, key, nil, "holon gossip secret", 32)
}

func createCertificate(template, parent *x509.Certificate, public crypto.PublicKey, parentKey crypto.Signer) (*x509.Certificate, error) {
	var err error
	if template.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)); err != nil {
		return nil, err
	}
	raw, err := x509.CreateCertificate(rand.Reader, template, parent, public, parentKey)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of %q: %w", template.Subject.CommonName, err)
	}
	return x509.ParseCertificate(raw)
}

// NewToken makes a token for the cluster of an authority.
func (a *Authority) NewToken() Token {
	secret := make([]byte, tokenSecretBytes)
	_, _ = rand.Read(secret) // it never fails
	return Token{secret: secret, pin: publicKeyHash(a.cert)}
}

// previousRetention is for how long nodes that were away can still get a certificate with one of a former authority.
const previousRetention = renewalGrace

// Next returns the authority that takes the place of this one. Nodes trust this one and all before it no longer than until, by which all
// have to have a certificate of the next. It is signed by this one too, so nobody needs to know it before nodes show its certificates. The
// nodes that are removed get none, and need a token to come back.
func (a *Authority) Next(now, until time.Time, removed ...string) (*Authority, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	next := &Authority{key: key.(*ecdsa.PrivateKey)}
	next.removals = slices.DeleteFunc(slices.Clone(a.removals), func(r removal) bool { return now.Sub(r.at) >= previousRetention+Lifetime })
	for _, node := range removed {
		next.removals = append(next.removals, removal{node: node, at: now, lastAuthority: fingerprint(a.cert)})
	}
	// Nodes of earlier releases tell authorities apart by name, so two of one second must differ in more than the time.
	name := fmt.Sprintf("holon cluster %s since %s after %.8s", a.Cluster(), now.UTC().Format(time.RFC3339), fingerprint(a.cert))
	template := authorityTemplate(a.Cluster(), name)
	if next.cert, err = createCertificate(template, template, key.Public(), key); err != nil {
		return nil, err
	}
	bridge, err := createCertificate(template, a.cert, key.Public(), a.key)
	if err != nil {
		return nil, err
	}
	until = until.UTC().Truncate(time.Second)
	next.previous = []certificate{{a.cert, until}}
	for _, c := range a.previous {
		if now.Sub(c.until) < previousRetention {
			next.previous = append(next.previous, c)
		}
	}
	next.bridges = []certificate{{Certificate: bridge}}
	for _, c := range a.bridges {
		if next.previousIndex(fingerprint(c.Certificate)) >= 0 { // a bridge has no end but that of its authority, and goes with it
			next.bridges = append(next.bridges, c)
		}
	}
	own, err := a.gossipSecret()
	if err != nil {
		return nil, err
	}
	next.previousSecrets = []gossipSecret{{own, until}}
	for _, s := range a.previousSecrets {
		if validAt(s.until, now) {
			next.previousSecrets = append(next.previousSecrets, s)
		}
	}
	capExpiries(next.previous, next.previousSecrets)
	return next, nil
}

// capExpiries ends each former authority and gossip secret no later than the one that replaced it. Both lists have the newest first.
// Otherwise a removed node would stay in by an older certificate, for as long as an earlier rotation allowed.
func capExpiries(certs []certificate, secrets []gossipSecret) {
	var limit time.Time
	shorten := func(until *time.Time) {
		if !until.IsZero() {
			if validAt(limit, *until) {
				limit = *until
			}
			*until = limit
		}
	}
	for i := range certs {
		shorten(&certs[i].until)
	}
	limit = time.Time{}
	for i := range secrets {
		shorten(&secrets[i].until)
	}
}

// findRemoval returns the removal that keeps a node's certificate from being renewed, nil for none. The node may have come back since.
func (a *Authority) findRemoval(node string, c *x509.Certificate) *removal {
	for _, r := range slices.Backward(a.removals) {
		if r.node == node && !a.signedAfter(r, c) {
			return &r
		}
	}
	return nil
}

// signedAfter reports whether a node got its certificate after a removal.
func (a *Authority) signedAfter(r removal, c *x509.Certificate) bool {
	if r.lastAuthority == "" {
		return c.NotBefore.Add(certBackdate).After(r.at)
	}
	later := a.previous
	if i := a.previousIndex(r.lastAuthority); i >= 0 {
		later = a.previous[:i]
	}
	signer := func(by certificate) bool { return c.CheckSignatureFrom(by.Certificate) == nil }
	return signer(certificate{Certificate: a.cert}) || slices.ContainsFunc(later, signer)
}

// previousIndex returns where an authority is among the former ones, or -1.
func (a *Authority) previousIndex(key string) int {
	return slices.IndexFunc(a.previous, func(c certificate) bool { return fingerprint(c.Certificate) == key })
}

// fingerprint names the key of an authority.
func fingerprint(c *x509.Certificate) string { return hex.EncodeToString(publicKeyHash(c)) }

// hasFingerprint reports whether a key is that of this authority or of one before it.
func (a *Authority) hasFingerprint(key string) bool {
	return key == fingerprint(a.cert) || a.previousIndex(key) >= 0
}
