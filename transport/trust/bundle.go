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

// Bundle is what a node shows, and whom it believes.
type Bundle struct {
	Cluster string
	Subject
	// From and Until are when the node's certificate counts.
	From, Until time.Time

	tlsCert tls.Certificate
	// chain are the certificates of pair, one after the other, as far as they are passed on.
	chain string
	// compactChain takes the place of shown in a gateway's word, if it is not empty. See Subject.brief.
	compactChain string
	gossipKeys   []*gossipKey
	blocks       pemBlocks
	// fromSecret says that it was made from cluster secrets.
	fromSecret bool
}

// ParseBundle reads PEM text: the node's certificate and its key, and the certificates of the authorities that it believes.
// The order does not matter.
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
	var intermediates [][]byte // signed by another, and signing nodes: peers may know the other alone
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

// selfSigned goes by the signature too: earlier releases gave two authorities of one second the same name.
func selfSigned(c *x509.Certificate) bool {
	return bytes.Equal(c.RawSubject, c.RawIssuer) && c.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
}

// Encode returns the bundle as PEM text, with its key.
func (b *Bundle) Encode() ([]byte, error) { return b.blocks.encode() }

// NeedsRenewal reports whether it is time for a new certificate: half of this one's is over.
func (b *Bundle) NeedsRenewal(now time.Time) bool {
	return now.After(b.From.Add(b.Until.Sub(b.From) / 2))
}

// HasGossipKey reports whether the node can seal its gossip, as others read it on another machine.
func (b *Bundle) HasGossipKey() bool { return len(b.blocks.secrets) > 0 }

// Authorities returns the certificates of those that the node believes, as PEM text.
func (b *Bundle) Authorities() ([]byte, error) { return pemBlocks{certs: b.authorities()}.encode() }

func (b *Bundle) authorities() []certificate {
	return slices.DeleteFunc(slices.Clone(b.blocks.certs), func(c certificate) bool { return !c.IsCA })
}

// verify holds the certificates that a peer shows against the authorities, and tells who it is.
func (b *Bundle) verify(chain []*x509.Certificate, now time.Time) (Subject, error) {
	if len(chain) > 0 && (b.fromSecret || claimsSecretIssuer(chain[0])) {
		return b.verifyFromSecret(chain, now)
	}
	return b.verifyAt(chain, now, now)
}

// verifyFromSecret is verify where either side has cluster secrets. Such a node shows a certificate from each, and one is enough. Only the
// key of the first is proved, so the others must have the same.
func (b *Bundle) verifyFromSecret(chain []*x509.Certificate, now time.Time) (Subject, error) {
	for _, c := range chain[:min(len(chain), maxSecrets)] {
		if bytes.Equal(c.RawSubjectPublicKeyInfo, chain[0].RawSubjectPublicKeyInfo) {
			if subject, err := b.verifyAt([]*x509.Certificate{c}, now, now); err == nil {
				return subject, nil
			}
		}
	}
	switch {
	case !b.fromSecret:
		return Subject{}, fmt.Errorf("%w: it has a %w, and this node has none", errOtherCluster, errSecretMismatch)
	case !claimsSecretIssuer(chain[0]):
		return Subject{}, fmt.Errorf("%w: this node has a %w, and that one has none", errOtherCluster, errSecretMismatch)
	}
	return Subject{}, fmt.Errorf("%w: it has another %w than this node (all nodes need one in common)", errOtherCluster, errSecretMismatch)
}

// verifyAt is verify with certificates as of one time and the authorities as of another. Those of no time are all that there were.
func (b *Bundle) verifyAt(chain []*x509.Certificate, at, trustedAt time.Time) (Subject, error) {
	if len(chain) == 0 {
		return Subject{}, errors.New("it shows no certificate")
	}
	roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
	for _, c := range b.authorities() {
		if validAt(b.trustedUntil(c), trustedAt) {
			roots.AddCert(c.Certificate)
		}
	}
	for _, c := range chain[1:] {
		if !b.hasCertificate(c) { // or it is among the roots, unless it has ended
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

// trustedUntil returns until when an authority is believed. One that followed another has a certificate from that too, which counts no longer
// than its own.
func (b *Bundle) trustedUntil(c certificate) time.Time {
	for _, own := range b.blocks.certs {
		if !own.until.IsZero() && bytes.Equal(own.RawSubjectPublicKeyInfo, c.RawSubjectPublicKeyInfo) {
			return own.until
		}
	}
	return c.until
}

// hasCertificate reports whether a certificate of an authority is among those that the node has.
func (b *Bundle) hasCertificate(c *x509.Certificate) bool {
	return slices.ContainsFunc(b.blocks.certs, func(own certificate) bool { return own.Equal(c) })
}

// explainVerifyError says what is wrong with a peer's certificate, and about a clock where that may be the cause.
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

// errOtherCluster is in the chain of the error for a certificate of another authority.
var errOtherCluster = errors.New("not of this cluster")

// errSecretMismatch is there too where a cluster secret is the reason, and a token would not help.
var errSecretMismatch = errors.New("cluster_secret")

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
