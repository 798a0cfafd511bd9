package trust

import (
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"
)

const (
	// protocolJoin is the ALPN name of the protocol in which a node requests a certificate. The other protocols on the port use no
	// ALPN name.
	protocolJoin = "holon-join/1"
	// maxJoinRequestBytes limits the size of a request for a certificate, and maxJoinReplyBytes the size of the reply. The reply grows
	// by 1.5 KB with each CA rotation in the last year.
	maxJoinRequestBytes = 64 << 10
	maxJoinReplyBytes   = 1 << 20
	// renewalGrace is for how long an expired certificate can still be renewed, because its node may have been switched off.
	renewalGrace = 365 * 24 * time.Hour
	// maxClockSkew is how far the clocks of two nodes may differ before a join request or a principal's signature is rejected.
	maxClockSkew = 5 * time.Minute
)

// joinRequest is a node's request for a certificate. A new node authenticates with the Secret of its join token. A node that renews
// its certificate presents the old certificate in the TLS handshake instead.
type joinRequest struct {
	Secret  []byte   `json:"secret,omitempty"`
	Node    string   `json:"node"`
	Modules []string `json:"modules"`
	// Signs is always true. It asks release 0.6 for a certificate with signingMarker.
	Signs bool `json:"signs,omitempty"`
	// Request is a PKCS #10 certificate request. Only its public key is used.
	Request []byte    `json:"request"`
	Now     time.Time `json:"now"`
}

type joinReply struct {
	// Refused is the reason why no certificate was issued. It is empty on success.
	Refused string `json:"refused,omitempty"`
	// Bundle is PEM text with the node's new certificate, the CA certificates and the gossip secrets.
	Bundle string `json:"bundle,omitempty"`
}

// CertIssuer issues certificates to nodes that present a join token or their old certificate.
type CertIssuer struct {
	authority   func() (*Authority, error)
	invitations Invitations
	log         *slog.Logger
	clock       func() time.Time
	onAdmit     func(Subject)
}

// NewCertIssuer returns an issuer of node certificates. The issuer calls current to get the CA for each request, so that it follows CA
// rotations.
func NewCertIssuer(current func() (*Authority, error), i Invitations, log *slog.Logger) *CertIssuer {
	return &CertIssuer{authority: current, invitations: i, log: log, clock: time.Now, onAdmit: func(Subject) {}}
}

// OnAdmit sets a function that is called before a node gets a certificate, whether by token or by renewal. Set it before the issuer is
// used. Several goroutines may call f at once.
func (c *CertIssuer) OnAdmit(f func(Subject)) { c.onAdmit = f }

// handle processes one request for a certificate, and logs it if it is granted. A refusal is returned both in the reply and as the
// error.
func (c *CertIssuer) handle(req *joinRequest, chain []*x509.Certificate, from net.Addr) (joinReply, error) {
	blocks, subject, err := c.validateAndIssue(req, chain, c.clock())
	if err != nil {
		return joinReply{Refused: err.Error()}, fmt.Errorf("node %.64q gets no certificate: %w", req.Node, err)
	}
	c.onAdmit(subject)
	by := "its former certificate"
	if len(req.Secret) > 0 {
		by = "token " + tokenID(req.Secret)
	}
	c.log.Info("node admitted", "audit", "join", "node", subject.Node, "modules", subject.Modules, "operator", subject.Operator, "from", from.String(), "by", by)
	text, err := blocks.encode()
	if err != nil {
		return joinReply{Refused: err.Error()}, err
	}
	return joinReply{Bundle: string(text)}, nil
}

// validateAndIssue validates a request for a certificate, and issues the certificate. blocks also has the CA certificates and the gossip secrets.
func (c *CertIssuer) validateAndIssue(req *joinRequest, chain []*x509.Certificate, now time.Time) (blocks pemBlocks, subject Subject, err error) {
	csr, err := x509.ParseCertificateRequest(req.Request)
	if err == nil {
		err = csr.CheckSignature()
	}
	if err != nil {
		return blocks, subject, fmt.Errorf("the request for a certificate cannot be read: %w", err)
	}
	if skew := req.Now.Sub(now); skew.Abs() > maxClockSkew {
		side := "ahead of"
		if skew < 0 {
			side = "behind"
		}
		return blocks, subject, fmt.Errorf("its clock is %s %s this node's: set it", skew.Abs().Round(time.Second), side)
	}
	a, err := c.authority()
	if err != nil {
		return blocks, subject, err
	}
	if len(req.Secret) == 0 {
		subject, err = c.verifyRenewal(a, chain, now)
	} else {
		subject, err = c.redeemToken(a, req, csr, now)
	}
	if err != nil {
		return blocks, subject, err
	}
	blocks, err = a.signNodeCertificate(subject, csr.PublicKey, now, Lifetime)
	return blocks, subject, err
}

// redeemToken validates the request's join token and records its use. It returns the identity and permissions for the new certificate.
func (c *CertIssuer) redeemToken(a *Authority, req *joinRequest, csr *x509.CertificateRequest, now time.Time) (Subject, error) {
	subject := Subject{Node: req.Node, Modules: req.Modules}
	if err := subject.validateNode(); err != nil {
		return subject, err
	}
	key := sha256.Sum256(csr.RawSubjectPublicKeyInfo)
	i, err := c.invitations.redeem(a, req.Secret, subject, key[:], now)
	subject.Operator, subject.Modules = i.Operator, i.grantedModules(subject.Modules)
	return subject, err
}

// verifyRenewal checks that a node may renew its certificate, and returns the identity and permissions in that certificate. The
// certificate may have expired up to renewalGrace ago. A node that was removed from the cluster is refused.
func (c *CertIssuer) verifyRenewal(a *Authority, chain []*x509.Certificate, now time.Time) (Subject, error) {
	if len(chain) == 0 {
		return Subject{}, errors.New("a node needs a token to join: holon token create")
	}
	own := chain[0]
	if now.After(own.NotAfter) && now.Sub(own.NotAfter) < renewalGrace {
		now = own.NotAfter
	}
	subject, err := a.bundleWithOnlyCACerts().verifyChainAt(chain, now, time.Time{})
	if err != nil {
		return subject, err
	}
	if r := a.findNodeRemoval(subject.Node, own); r != nil {
		return subject, fmt.Errorf("node %s was removed at %s: it needs a token to come back", r.node, r.at.UTC().Format(time.RFC3339))
	}
	return subject, nil
}
