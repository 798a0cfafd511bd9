package trust

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Bundle holds a node's credentials: its certificate and private key, the authorities that it trusts, and its gossip secrets.
type Bundle struct {
	Cluster string
	Subject
	// From and Until are the validity period of the node's certificate.
	From, Until time.Time

	tlsCert tls.Certificate
	// chain is the start of this node's certificate chain (at most maxForwardedCerts certificates), as concatenated DER. The node
	// sends it with each signature of a caller's identity, so that other nodes can verify the signature.
	chain string
	// compactChain is a smaller replacement for chain, whose certificate names only the gateway module. It is empty if chain is small
	// enough.
	compactChain string
	gossipKeys   []*gossipKey
	blocks       pemBlocks
	// fromSecret is true if these credentials were derived from a secret that all nodes of the cluster share.
	fromSecret bool
}

// ParseBundle parses PEM text with a node's certificate, its private key, and the certificates of the authorities that it trusts. The
// blocks may be in any order.
func ParseBundle(text []byte) (*Bundle, error) {
	b, err := parseBlocks(text)
	if err != nil {
		return nil, err
	}
	return newBundle(b)
}

func newBundle(b pemBlocks) (*Bundle, error) {
	if b.key == nil {
		return nil, errors.New("there is no private key")
	}
	out := &Bundle{blocks: b}
	public, comparable := b.key.Public().(interface{ Equal(crypto.PublicKey) bool })
	var own *x509.Certificate
	var intermediates [][]byte // These are sent in the handshake, because a peer may have only their root.
	authorities := 0
	for _, c := range b.certs {
		switch {
		case comparable && public.Equal(c.PublicKey):
			own = c.Certificate
		case c.IsCA:
			authorities++
			if !selfSigned(c.Certificate) {
				intermediates = append(intermediates, c.Raw)
			}
		}
	}
	if own == nil {
		return nil, errors.New("none of the certificates is that of the private key")
	}
	if own.IsCA {
		return nil, errors.New("the key is an authority's: a node needs a key of its own")
	}
	if authorities == 0 {
		return nil, errors.New("the certificate of the cluster's authority is missing")
	}
	var err error
	if out.Cluster, out.Subject, err = parseSubject(own); err != nil {
		return nil, err
	}
	for _, s := range b.secrets {
		one, err := newGossipKey(s)
		if err != nil {
			return nil, err
		}
		out.gossipKeys = append(out.gossipKeys, one)
	}
	out.From, out.Until = own.NotBefore, own.NotAfter
	out.tlsCert = tls.Certificate{Certificate: append([][]byte{own.Raw}, intermediates...), PrivateKey: b.key, Leaf: own}
	out.chain = string(slices.Concat(out.tlsCert.Certificate[:min(len(out.tlsCert.Certificate), maxForwardedCerts)]...))
	return out, nil
}

// selfSigned reports whether a certificate is a root certificate. Matching names are not enough, so it also checks the signature:
// earlier releases could give two CAs the same name.
func selfSigned(c *x509.Certificate) bool {
	return bytes.Equal(c.RawSubject, c.RawIssuer) && c.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
}

// Encode returns the bundle as PEM text, including its private key.
func (b *Bundle) Encode() ([]byte, error) { return b.blocks.encode() }

// NeedsRenewal reports whether half of the certificate's validity period has passed.
func (b *Bundle) NeedsRenewal(now time.Time) bool {
	return now.After(b.From.Add(b.Until.Sub(b.From) / 2))
}

// HasGossipKey reports whether the node has a key to encrypt its gossip. Gossip between machines must be encrypted, except in insecure
// mode.
func (b *Bundle) HasGossipKey() bool { return len(b.blocks.secrets) > 0 }

// Authorities returns the certificates of the authorities that the node trusts, as PEM text.
func (b *Bundle) Authorities() ([]byte, error) { return pemBlocks{certs: b.authorities()}.encode() }

func (b *Bundle) authorities() []certificate {
	return slices.DeleteFunc(slices.Clone(b.blocks.certs), func(c certificate) bool { return !c.IsCA })
}

// verifyChain checks a peer's certificate chain against the trusted authorities, and returns the peer's identity.
func (b *Bundle) verifyChain(chain []*x509.Certificate, now time.Time) (Subject, error) {
	if len(chain) > 0 && (b.fromSecret || hasSecretDerivedIssuerName(chain[0])) {
		return b.verifySecretDerivedChain(chain, now)
	}
	return b.verifyChainAt(chain, now, now)
}

// verifySecretDerivedChain verifies a peer's certificates when this node or the peer derives its CA from a shared cluster secret. Such
// a node presents one certificate per secret, and one valid certificate is enough. All certificates that count must have the key of
// the first, because TLS proves possession of only that key.
func (b *Bundle) verifySecretDerivedChain(chain []*x509.Certificate, now time.Time) (Subject, error) {
	for _, c := range chain[:min(len(chain), maxSecrets)] {
		if bytes.Equal(c.RawSubjectPublicKeyInfo, chain[0].RawSubjectPublicKeyInfo) {
			if subject, err := b.verifyChainAt([]*x509.Certificate{c}, now, now); err == nil {
				return subject, nil
			}
		}
	}
	switch {
	case !b.fromSecret:
		return Subject{}, fmt.Errorf("%w: it has a %w, and this node has none", errOtherCluster, errSecretMismatch)
	case !hasSecretDerivedIssuerName(chain[0]):
		return Subject{}, fmt.Errorf("%w: this node has a %w, and that one has none", errOtherCluster, errSecretMismatch)
	}
	return Subject{}, fmt.Errorf("%w: it has another %w than this node (all nodes need one in common)", errOtherCluster, errSecretMismatch)
}

// verifyChainAt verifies a certificate chain as of the time at. It accepts the CAs that are still trusted at trustedAt. A zero trustedAt
// accepts every CA in the bundle, including replaced CAs.
func (b *Bundle) verifyChainAt(chain []*x509.Certificate, at, trustedAt time.Time) (Subject, error) {
	if len(chain) == 0 {
		return Subject{}, errors.New("it shows no certificate")
	}
	roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
	for _, c := range b.authorities() {
		if isUnexpired(b.trustedUntil(c), trustedAt) {
			roots.AddCert(c.Certificate)
		}
	}
	for _, c := range chain[1:] {
		if !b.hasCertificate(c) { // A known certificate is already a root, or has expired and must not return as an intermediate.
			intermediates.AddCert(c)
		}
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: intermediates, CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	if err != nil {
		return Subject{}, explainVerifyError(err, chain[0], at)
	}
	cluster, s, err := parseSubject(chain[0])
	if err == nil && cluster != b.Cluster {
		err = fmt.Errorf("its certificate is for cluster %s, and this node's for %s", cluster, b.Cluster)
	}
	return s, err
}

// trustedUntil returns when this node stops trusting a CA certificate, or the zero time for never. For a cross-signed certificate, the
// time is that of the CA with the same key.
func (b *Bundle) trustedUntil(c certificate) time.Time {
	for _, own := range b.blocks.certs {
		if !own.until.IsZero() && bytes.Equal(own.RawSubjectPublicKeyInfo, c.RawSubjectPublicKeyInfo) {
			return own.until
		}
	}
	return c.until
}

// hasCertificate reports whether the bundle contains the certificate.
func (b *Bundle) hasCertificate(c *x509.Certificate) bool {
	return slices.ContainsFunc(b.blocks.certs, func(own certificate) bool { return own.Equal(c) })
}

// explainVerifyError turns an x509 error into a message for operators. It mentions the clocks if they may be the cause.
func explainVerifyError(err error, c *x509.Certificate, now time.Time) error {
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		return fmt.Errorf("%w: its certificate was issued by %q, which this node does not know", errOtherCluster, c.Issuer.CommonName)
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); !ok || invalid.Reason != x509.Expired {
		return err
	}
	when := now.UTC().Format(time.RFC3339)
	if now.Before(c.NotBefore) {
		return fmt.Errorf("its certificate is not valid before %s, and here it is %s: is a clock wrong?", c.NotBefore.Format(time.RFC3339), when)
	}
	return fmt.Errorf("its certificate ended at %s, and here it is %s", c.NotAfter.Format(time.RFC3339), when)
}

// errOtherCluster is wrapped by the error for a certificate from an unknown authority.
var errOtherCluster = errors.New("not of this cluster")

// errSecretMismatch marks a certificate error that arises because two nodes have different cluster secrets. A join token would not
// help in that case. Errors that wrap errSecretMismatch also wrap errOtherCluster.
var errSecretMismatch = errors.New("cluster_secret")

// sign signs the text with the node's private key. Ed25519 signs the text itself, and other keys sign its SHA-256 hash.
func (b *Bundle) sign(text []byte) ([]byte, error) {
	signer := b.blocks.key
	digest, hash := text, crypto.Hash(0)
	if _, whole := signer.Public().(ed25519.PublicKey); !whole {
		sum := sha256.Sum256(text)
		digest, hash = sum[:], crypto.SHA256
	}
	signature, err := signer.Sign(rand.Reader, digest, hash)
	if err != nil {
		return nil, fmt.Errorf("sign as node %s: %w", b.Node, err)
	}
	return signature, nil
}
