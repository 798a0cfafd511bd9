package trust

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Proof is a node's signature of a text, together with the node's certificate. Any node can verify it, so the text may be forwarded.
// It consists of the certificate's length in 2 bytes, the certificate, and the signature.
type Proof string

// MarshalText encodes the signature and its certificate as base64.
func (p Proof) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, []byte(p)), nil
}

// UnmarshalText decodes the output of MarshalText.
func (p *Proof) UnmarshalText(text []byte) error {
	raw, err := base64.StdEncoding.AppendDecode(nil, text)
	*p = Proof(raw)
	return err
}

// Sign signs a text with this node's key. The result includes the node's certificate, and other nodes verify it with
// [PeerAuth.VerifyStatement].
func (a *PeerAuth) Sign(text []byte) (Proof, error) {
	b, err := a.creds.bundle()
	if err != nil {
		return "", err
	}
	signature, err := b.sign(text)
	if err != nil {
		return "", err
	}
	own := b.tlsCert.Leaf.Raw
	return Proof(binary.BigEndian.AppendUint16(nil, uint16(len(own)))) + Proof(own) + Proof(signature), nil
}

// checkSignature returns nil if the signature of the text was made with the certificate's key.
func checkSignature(c *x509.Certificate, text, signature []byte) error {
	algorithm := x509.SHA256WithRSA
	switch c.PublicKey.(type) {
	case *ecdsa.PublicKey:
		algorithm = x509.ECDSAWithSHA256
	case ed25519.PublicKey:
		algorithm = x509.PureEd25519
	}
	return c.CheckSignature(algorithm, text, signature)
}

// maxIntermediates is how many intermediate CA certificates may accompany a node's signature.
const maxIntermediates = 3

// Chain returns the intermediate CA certificates of this node, as concatenated DER. A node that has only the root CA needs them to
// verify a signature from Sign. They are not part of that signature, because release 0.6 could then not parse it.
func (a *PeerAuth) Chain() Proof {
	b, err := a.creds.bundle()
	if err != nil || b.fromSecret {
		return ""
	}
	intermediates := b.tlsCert.Certificate[1:]
	return Proof(slices.Concat(intermediates[:min(len(intermediates), maxIntermediates)]...))
}

// VerifyStatement verifies that p is a valid signature of the text, and returns the node that signed it. A signature stays valid after
// the signer's certificate has expired, so that records signed by a node that has left remain usable.
func (a *PeerAuth) VerifyStatement(text []byte, p Proof) (Subject, error) {
	return a.VerifyStatementWithChain(text, p, "")
}

// VerifyStatementWithChain verifies that p is a valid signature of the text, and returns the node that signed it. chain has the
// signer's intermediate CA certificates, from [PeerAuth.Chain].
func (a *PeerAuth) VerifyStatementWithChain(text []byte, p, chain Proof) (Subject, error) {
	errMalformed := errors.New("its proof cannot be read")
	if len(p) < 2 {
		return Subject{}, errMalformed
	}
	n := int(binary.BigEndian.Uint16([]byte(p[:2])))
	if len(p) < 2+n {
		return Subject{}, errMalformed
	}
	c, err := x509.ParseCertificate([]byte(p[2 : 2+n]))
	if err != nil {
		return Subject{}, errMalformed
	}
	intermediates, err := x509.ParseCertificates([]byte(chain))
	if err != nil || len(intermediates) > maxIntermediates {
		return Subject{}, errMalformed
	}
	b, err := a.creds.bundle()
	if err != nil {
		return Subject{}, err
	}
	at := time.Now()
	if at.After(c.NotAfter) {
		at = c.NotAfter
	}
	signer, err := b.verifyChainAt(append([]*x509.Certificate{c}, intermediates...), at, time.Time{})
	if err != nil {
		return Subject{}, err
	}
	if err := checkSignature(c, text, []byte(p[2+n:])); err != nil {
		return Subject{}, fmt.Errorf("the signature of node %s is not valid: %w", signer.Node, err)
	}
	return signer, nil
}
