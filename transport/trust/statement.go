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

// Proof shows which node has said something that others pass on: 2 bytes length of its certificate, that, and the signature.
type Proof string

// MarshalText writes it in base64.
func (p Proof) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, []byte(p)), nil
}

// UnmarshalText reads what MarshalText has written.
func (p *Proof) UnmarshalText(text []byte) error {
	raw, err := base64.StdEncoding.AppendDecode(nil, text)
	*p = Proof(raw)
	return err
}

// Sign proves that this node says a text.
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

// checkSignature returns nil when the key of a certificate has signed a text.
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

// maxIntermediates is how many intermediate authorities go with a proof.
const maxIntermediates = 3

// Chain returns the certificates of the intermediate authorities above this node's, one after the other. A node that knows only the
// root needs them to verify a proof. They are no part of the proof, as earlier releases could not read it then.
func (a *PeerAuth) Chain() Proof {
	b, err := a.creds.bundle()
	if err != nil || b.fromSecret {
		return ""
	}
	intermediates := b.tlsCert.Certificate[1:]
	return Proof(slices.Concat(intermediates[:min(len(intermediates), maxIntermediates)]...))
}

// Said returns who has said a text. That counts for longer than the certificate does: what is told of a node that is gone stays true.
func (a *PeerAuth) Said(text []byte, p Proof) (Subject, error) { return a.SaidUnder(text, p, "") }

// SaidUnder is Said for a proof that has come with the signer's Chain.
func (a *PeerAuth) SaidUnder(text []byte, p, chain Proof) (Subject, error) {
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
	signer, err := b.verifyAt(append([]*x509.Certificate{c}, intermediates...), at, time.Time{})
	if err != nil {
		return Subject{}, err
	}
	if err := checkSignature(c, text, []byte(p[2+n:])); err != nil {
		return Subject{}, fmt.Errorf("the signature of node %s is not valid: %w", signer.Node, err)
	}
	return signer, nil
}
