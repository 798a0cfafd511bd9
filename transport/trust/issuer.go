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
	// protocolJoin is spoken by who asks for a certificate. The rest of the port's protocols name none.
	protocolJoin = "holon-join/1"
	// maxJoinRequestBytes bounds a request, in bytes, and maxJoinReplyBytes its reply, which grows by 1.5 KB with each authority of the last year.
	maxJoinRequestBytes = 64 << 10
	maxJoinReplyBytes   = 1 << 20
	// renewalGrace is how long after its end a certificate can still be exchanged for a new one: its node may have been off.
	renewalGrace = 365 * 24 * time.Hour
	// maxClockSkew is by how much two clocks may differ before it is said.
	maxClockSkew = 5 * time.Minute
)

// joinRequest is what a node asks with. A secret is a token's; who has none shows its former certificate.
type joinRequest struct {
	Secret  []byte   `json:"secret,omitempty"`
	Node    string   `json:"node"`
	Modules []string `json:"modules"`
	// Signs says that the node is of a release that gives its word for who asks, or passes it on.
	Signs bool `json:"signs,omitempty"`
	// Request is a PKCS #10 request, for its public key.
	Request []byte    `json:"request"`
	Now     time.Time `json:"now"`
}

type joinReply struct {
	// Refused is why there is no certificate.
	Refused string `json:"refused,omitempty"`
	// Bundle is all but the key, as PEM text.
	Bundle string `json:"bundle,omitempty"`
}

// CertIssuer gives certificates to nodes that come with a token, or with the certificate that they had.
type CertIssuer struct {
	authority   func() (*Authority, error)
	invitations Invitations
	log         *slog.Logger
	clock       func() time.Time
	onAdmit     func(Subject)
}

// NewCertIssuer returns the porter of an authority that may be followed by another.
func NewCertIssuer(current func() (*Authority, error), i Invitations, log *slog.Logger) *CertIssuer {
	return &CertIssuer{authority: current, invitations: i, log: log, clock: time.Now, onAdmit: func(Subject) {}}
}

// OnAdmit sets a function that is called before a node gets a certificate, by token or as a renewal. Set it before the porter is used.
// It may be called by several goroutines at once.
func (c *CertIssuer) OnAdmit(f func(Subject)) { c.onAdmit = f }

func (c *CertIssuer) handle(req *joinRequest, chain []*x509.Certificate, from net.Addr) (joinReply, error) {
	blocks, subject, err := c.admit(req, chain, c.clock())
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

func (c *CertIssuer) admit(req *joinRequest, chain []*x509.Certificate, now time.Time) (blocks pemBlocks, subject Subject, err error) {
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
	var extraNames []string
	if req.Signs || len(chain) > 0 && hasSigningMarker(chain[0]) { // who has stolen a certificate gets none with fewer duties for it
		extraNames = []string{signingMarker}
	}
	blocks, err = a.certify(subject, csr.PublicKey, now, Lifetime, extraNames...)
	return blocks, subject, err
}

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

// verifyRenewal reads whom a certificate was for that may have ended.
func (c *CertIssuer) verifyRenewal(a *Authority, chain []*x509.Certificate, now time.Time) (Subject, error) {
	if len(chain) == 0 {
		return Subject{}, errors.New("a node needs a token to join: holon token create")
	}
	own := chain[0]
	if now.After(own.NotAfter) && now.Sub(own.NotAfter) < renewalGrace {
		now = own.NotAfter
	}
	subject, err := a.verifierBundle().verifyAt(chain, now, time.Time{})
	if err != nil {
		return subject, err
	}
	if r := a.findRemoval(subject.Node, own); r != nil {
		return subject, fmt.Errorf("node %s was removed at %s: it needs a token to come back", r.node, r.at.UTC().Format(time.RFC3339))
	}
	return subject, nil
}
