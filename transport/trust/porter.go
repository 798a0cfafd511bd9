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
	// maxJoin bounds a request, in bytes, and maxJoinReply its reply, which grows by 1.5 KB with each authority of the last year.
	maxJoin      = 64 << 10
	maxJoinReply = 1 << 20
	// renewable is how long after its end a certificate can still be exchanged for a new one: its node may have been off.
	renewable = 365 * 24 * time.Hour
	// clocksApart is by how much two clocks may differ before it is said.
	clocksApart = 5 * time.Minute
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
	admitted    func(Subject)
}

// NewCertIssuer returns the porter of an authority that may be followed by another.
func NewCertIssuer(present func() (*Authority, error), i Invitations, log *slog.Logger) *CertIssuer {
	return &CertIssuer{authority: present, invitations: i, log: log, clock: time.Now, admitted: func(Subject) {}}
}

// OnAdmit sets a function that is called before a node gets a certificate, by token or as a renewal. Set it before the porter is used.
// It may be called by several goroutines at once.
func (p *CertIssuer) OnAdmit(f func(Subject)) { p.admitted = f }

func (p *CertIssuer) answer(q *joinRequest, shown []*x509.Certificate, from net.Addr) (joinReply, error) {
	given, who, err := p.admit(q, shown, p.clock())
	if err != nil {
		return joinReply{Refused: err.Error()}, fmt.Errorf("node %.64q gets no certificate: %w", q.Node, err)
	}
	p.admitted(who)
	by := "its former certificate"
	if len(q.Secret) > 0 {
		by = "token " + idOf(q.Secret)
	}
	p.log.Info("node admitted", "audit", "join", "node", who.Node, "modules", who.Modules, "operator", who.Operator, "from", from.String(), "by", by)
	text, err := given.encode()
	if err != nil {
		return joinReply{Refused: err.Error()}, err
	}
	return joinReply{Bundle: string(text)}, nil
}

func (p *CertIssuer) admit(q *joinRequest, shown []*x509.Certificate, now time.Time) (given blocks, who Subject, err error) {
	csr, err := x509.ParseCertificateRequest(q.Request)
	if err == nil {
		err = csr.CheckSignature()
	}
	if err != nil {
		return given, who, fmt.Errorf("the request for a certificate cannot be read: %w", err)
	}
	if apart := q.Now.Sub(now); apart.Abs() > clocksApart {
		side := "ahead of"
		if apart < 0 {
			side = "behind"
		}
		return given, who, fmt.Errorf("its clock is %s %s this node's: set it", apart.Abs().Round(time.Second), side)
	}
	a, err := p.authority()
	if err != nil {
		return given, who, err
	}
	if len(q.Secret) == 0 {
		who, err = p.former(a, shown, now)
	} else {
		who, err = p.invited(a, q, csr, now)
	}
	if err != nil {
		return given, who, err
	}
	var more []string
	if q.Signs || len(shown) > 0 && signs(shown[0]) { // who has stolen a certificate gets none with fewer duties for it
		more = []string{signsName}
	}
	given, err = a.certify(who, csr.PublicKey, now, Lifetime, more...)
	return given, who, err
}

func (p *CertIssuer) invited(a *Authority, q *joinRequest, csr *x509.CertificateRequest, now time.Time) (Subject, error) {
	who := Subject{Node: q.Node, Modules: q.Modules}
	if err := who.check(); err != nil {
		return who, err
	}
	key := sha256.Sum256(csr.RawSubjectPublicKeyInfo)
	i, err := p.invitations.take(a, q.Secret, who, key[:], now)
	who.Operator, who.Modules = i.Operator, i.grants(who.Modules)
	return who, err
}

// former reads whom a certificate was for that may have ended.
func (p *CertIssuer) former(a *Authority, shown []*x509.Certificate, now time.Time) (Subject, error) {
	if len(shown) == 0 {
		return Subject{}, errors.New("a node needs a token to join: holon token create")
	}
	own := shown[0]
	if now.After(own.NotAfter) && now.Sub(own.NotAfter) < renewable {
		now = own.NotAfter
	}
	who, err := a.beliefs().recall(shown, now, time.Time{})
	if err != nil {
		return who, err
	}
	if r := a.removalOf(who.Node, own); r != nil {
		return who, fmt.Errorf("node %s was removed at %s: it needs a token to come back", r.node, r.at.UTC().Format(time.RFC3339))
	}
	return who, nil
}
