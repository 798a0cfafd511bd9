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
	// Lifetime is the default validity period of a node's certificate.
	Lifetime = 90 * 24 * time.Hour
	// certBackdate is how long before its creation a certificate becomes valid, to allow for clocks that differ.
	certBackdate = time.Hour
)

// A CA certificate is valid for all time, so that neither a wrong clock at its creation nor an unnoticed expiry can break the cluster.
// Only an operator's decision ends a CA. RFC 5280 reserves this end date for certificates that do not expire.
var (
	authorityNotBefore = time.Unix(0, 0)
	authorityNotAfter  = time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC)
)

// Authority is a cluster's certificate authority, which signs the certificates of its nodes.
type Authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	// bridges are cross-signed CA certificates: each has the key of a CA, signed by that CA's predecessor. They let a node that has
	// only an earlier CA verify new certificates.
	bridges []certificate
	// previous lists the certificates of the CAs that this CA has replaced, newest first. previousSecrets lists the secrets from which
	// their gossip encryption keys are derived.
	previous        []certificate
	previousSecrets []gossipSecret
	removals        []nodeRemoval
}

// NewAuthority creates the first certificate authority of the cluster with the given id.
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

// ErrNoKey means that a PEM text has the CA's certificate but not its private key, which is stored elsewhere.
var ErrNoKey = errors.New("the key of the authority is kept elsewhere")

// ParseAuthority parses the output of [Authority.Encode]. If the text has only the certificate, the error is ErrNoKey.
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

// ClusterOf returns the cluster id in the PEM text of a CA, which need not contain the private key. It returns "" if the text names no
// cluster.
func ClusterOf(text []byte) string {
	b, err := parseBlocks(text)
	if err != nil {
		return ""
	}
	return clusterIDOfCert(b.certs[0].Certificate)
}

// Encode returns the authority as PEM text, including its private key.
func (a *Authority) Encode() ([]byte, error) {
	return pemBlocks{certs: a.caCerts(), key: a.key, secrets: a.previousSecrets, removals: a.removals}.encode()
}

// caCerts returns the CA certificates that every node receives with its own certificate.
func (a *Authority) caCerts() []certificate {
	return slices.Concat([]certificate{{Certificate: a.cert}}, a.bridges, a.previous)
}

// Cluster returns the id of the cluster.
func (a *Authority) Cluster() string { return clusterIDOfCert(a.cert) }

// Issue creates a private key and a certificate for a node.
func (a *Authority) Issue(s Subject, now time.Time, lifetime time.Duration) (*Bundle, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	return a.issue(s, key, now, lifetime)
}

func (a *Authority) issue(s Subject, key crypto.Signer, now time.Time, lifetime time.Duration) (*Bundle, error) {
	blocks, err := a.signNodeCertificate(s, key.Public(), now, lifetime)
	if err != nil {
		return nil, err
	}
	blocks.key = key
	return newBundle(blocks)
}

// NewKey generates a private key for a node.
func NewKey() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// signNodeCertificate issues a certificate for a node's public key. It returns that certificate together with the CA certificates and the gossip
// secrets.
func (a *Authority) signNodeCertificate(s Subject, public crypto.PublicKey, now time.Time, lifetime time.Duration) (blocks pemBlocks, err error) {
	if err := s.validate(); err != nil {
		return blocks, err
	}
	cert, err := createCertificate(nodeTemplate(a.Cluster(), s, now.Add(-certBackdate), now.Add(lifetime)), a.cert, public, a.key)
	if err != nil {
		return blocks, err
	}
	own, err := a.gossipSecret()
	return pemBlocks{certs: append([]certificate{{Certificate: cert}}, a.caCerts()...), secrets: append([]gossipSecret{{value: own}}, a.previousSecrets...)}, err
}

func nodeTemplate(cluster string, s Subject, from, until time.Time) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: s.Node}, URIs: []*url.URL{nodeURI(cluster, s.Node)}, DNSNames: append(s.dnsNames(), signingMarker),
		NotBefore: from, NotAfter: until, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
}

// bundleWithOnlyCACerts returns a Bundle with the CA certificates only. It serves to verify other nodes' certificates, and has no node
// certificate of its own.
func (a *Authority) bundleWithOnlyCACerts() *Bundle {
	return &Bundle{Cluster: a.Cluster(), blocks: pemBlocks{certs: a.caCerts()}}
}

// gossipSecret derives the secret with which all nodes of the cluster encrypt their gossip. The secret reveals nothing about the CA's
// private key.
func (a *Authority) gossipSecret() ([]byte, error) {
	key, err := a.key.Bytes()
	if err != nil {
		return nil, err
	}
	return hkdf.Key(sha256.New, key, nil, "holon gossip secret", 32)
}

// createCertificate gives the template a random serial number, and signs it with the parent's key.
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

// NewToken creates a join token for this authority's cluster.
func (a *Authority) NewToken() Token {
	secret := make([]byte, tokenSecretBytes)
	_, _ = rand.Read(secret) // rand.Read never fails.
	return Token{secret: secret, pin: publicKeyHash(a.cert)}
}

// previousRetention is for how long a replaced CA is kept, so that a node which was offline can still renew a certificate that this CA
// issued.
const previousRetention = renewalGrace

// Next rotates the CA: it creates and returns the successor of a. Nodes trust a and all earlier CAs no longer than until, so every
// node must have renewed its certificate by then.
//
// The old CA signs the new CA, so a node can verify new certificates before it has received the new CA. The nodes named in removed
// cannot renew their certificates, and need a token to join again.
func (a *Authority) Next(now, until time.Time, removed ...string) (*Authority, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	next := &Authority{key: key.(*ecdsa.PrivateKey)}
	next.removals = slices.DeleteFunc(slices.Clone(a.removals), func(r nodeRemoval) bool { return now.Sub(r.at) >= previousRetention+Lifetime })
	for _, node := range removed {
		next.removals = append(next.removals, nodeRemoval{node: node, at: now, lastAuthority: fingerprint(a.cert)})
	}
	// Two CAs may be created within one second, so the name also contains the predecessor's fingerprint.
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
		if next.previousAuthorityIndex(fingerprint(c.Certificate)) >= 0 { // A bridge has no expiry of its own, and is dropped together with its authority.
			next.bridges = append(next.bridges, c)
		}
	}
	own, err := a.gossipSecret()
	if err != nil {
		return nil, err
	}
	next.previousSecrets = []gossipSecret{{own, until}}
	for _, s := range a.previousSecrets {
		if isUnexpired(s.until, now) {
			next.previousSecrets = append(next.previousSecrets, s)
		}
	}
	capExpiriesOfReplacedCredentials(next.previous, next.previousSecrets)
	return next, nil
}

// capExpiriesOfReplacedCredentials shortens the validity of replaced CAs and gossip secrets, so that none outlives its successor. Otherwise a
// node that was removed from the cluster could go on using an older certificate. Both lists have the newest entry first.
func capExpiriesOfReplacedCredentials(certs []certificate, secrets []gossipSecret) {
	var limit time.Time
	shorten := func(until *time.Time) {
		if !until.IsZero() {
			if isUnexpired(limit, *until) {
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

// findNodeRemoval checks whether a node was removed from the cluster after it got the certificate c, which forbids renewing c. It
// returns the record of that removal, or nil.
func (a *Authority) findNodeRemoval(node string, c *x509.Certificate) *nodeRemoval {
	for _, r := range slices.Backward(a.removals) {
		if r.node == node && !a.isIssuedAfterRemoval(r, c) {
			return &r
		}
	}
	return nil
}

// isIssuedAfterRemoval reports whether a certificate was issued after a node's removal from the cluster. A removal replaces the CA, so
// the certificate's issuer decides. If an earlier release recorded the removal without its CA, the times are compared instead.
func (a *Authority) isIssuedAfterRemoval(r nodeRemoval, c *x509.Certificate) bool {
	if r.lastAuthority == "" {
		return c.NotBefore.Add(certBackdate).After(r.at)
	}
	later := a.previous
	if i := a.previousAuthorityIndex(r.lastAuthority); i >= 0 {
		later = a.previous[:i]
	}
	signer := func(by certificate) bool { return c.CheckSignatureFrom(by.Certificate) == nil }
	return signer(certificate{Certificate: a.cert}) || slices.ContainsFunc(later, signer)
}

// previousAuthorityIndex returns the index in a.previous of the authority with the given fingerprint, or -1.
func (a *Authority) previousAuthorityIndex(key string) int {
	return slices.IndexFunc(a.previous, func(c certificate) bool { return fingerprint(c.Certificate) == key })
}

// fingerprint identifies a CA by the hash of its public key, in hex.
func fingerprint(c *x509.Certificate) string { return hex.EncodeToString(publicKeyHash(c)) }

// hasFingerprint reports whether the hash of a public key belongs to this CA or to one of its predecessors.
func (a *Authority) hasFingerprint(key string) bool {
	return key == fingerprint(a.cert) || a.previousAuthorityIndex(key) >= 0
}
