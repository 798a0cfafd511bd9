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
func (d *PeerAuth) Sign(text []byte) (Proof, error) {
	b, err := d.creds.bundle()
	if err != nil {
		return "", err
	}
	signature, err := b.sign(text)
	if err != nil {
		return "", err
	}
	own := b.pair.Leaf.Raw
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

// maxChain is how many intermediate authorities go with a proof.
const maxChain = 3

// Chain returns the certificates of the intermediate authorities above this node's, one after the other. A node that knows only the
// root needs them to verify a proof. They are no part of the proof, as earlier releases could not read it then.
func (d *PeerAuth) Chain() Proof {
	b, err := d.creds.bundle()
	if err != nil || b.derived {
		return ""
	}
	above := b.pair.Certificate[1:]
	return Proof(slices.Concat(above[:min(len(above), maxChain)]...))
}

// Said returns who has said a text. That counts for longer than the certificate does: what is told of a node that is gone stays true.
func (d *PeerAuth) Said(text []byte, p Proof) (Subject, error) { return d.SaidUnder(text, p, "") }

// SaidUnder is Said for a proof that has come with the signer's Chain.
func (d *PeerAuth) SaidUnder(text []byte, p, chain Proof) (Subject, error) {
	errShort := errors.New("its proof cannot be read")
	if len(p) < 2 {
		return Subject{}, errShort
	}
	n := int(binary.BigEndian.Uint16([]byte(p[:2])))
	if len(p) < 2+n {
		return Subject{}, errShort
	}
	c, err := x509.ParseCertificate([]byte(p[2 : 2+n]))
	if err != nil {
		return Subject{}, errShort
	}
	above, err := x509.ParseCertificates([]byte(chain))
	if err != nil || len(above) > maxChain {
		return Subject{}, errShort
	}
	b, err := d.creds.bundle()
	if err != nil {
		return Subject{}, err
	}
	at := time.Now()
	if at.After(c.NotAfter) {
		at = c.NotAfter
	}
	who, err := b.recall(append([]*x509.Certificate{c}, above...), at, time.Time{})
	if err != nil {
		return Subject{}, err
	}
	if err := checkSignature(c, text, []byte(p[2+n:])); err != nil {
		return Subject{}, fmt.Errorf("node %s has not said it: %w", who.Node, err)
	}
	return who, nil
}
