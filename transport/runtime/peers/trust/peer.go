package trust

import (
	"crypto/x509"
	"net"
	"slices"
)

// operatorCaller is the name under which a node itself, and not one of its modules, makes and receives calls.
const operatorCaller = "node"

// Peer is the authenticated identity of the process at the other end of a connection. A nil *Peer stands for a connection without
// authentication, and permits everything.
type Peer struct {
	Subject
	// fullyTrusted is true for a process that needs no certificate, and may act as any node or module. rejection is set for a process
	// that may do nothing.
	fullyTrusted bool
	rejection    error
	// certs are the certificates that the peer presented. chain is the start of that list as concatenated DER, which this node
	// forwards with caller identities that the peer has signed. localBundle holds the credentials that this node presented.
	certs       []*x509.Certificate
	chain       string
	localBundle *Bundle
	creds       *credentials
	principals  *principalSigner
	// trustedWithoutCert reports whether the process that dialed would also be trusted without a certificate.
	trustedWithoutCert func() bool
}

// Rejection returns the reason why the peer is not trusted, or nil if it is trusted.
func (p *Peer) Rejection() error {
	if p == nil {
		return nil
	}
	return p.rejection
}

// Is reports whether the peer may act as the named node.
func (p *Peer) Is(node string) bool { return p == nil || p.fullyTrusted || p.Covers(node) }

// Runs reports whether the peer is permitted to run a module, and so to receive its calls. The special name "node" addresses the node
// itself, and is always permitted.
func (p *Peer) Runs(module string) bool {
	return p == nil || p.fullyTrusted || module == operatorCaller || slices.Contains(p.Modules, module)
}

// MayCallAs reports whether the peer may make calls as the named module. The special name "node" is for administrative calls, and
// requires the operator permission in the peer's certificate.
func (p *Peer) MayCallAs(caller string) bool {
	switch {
	case p == nil || p.fullyTrusted:
		return true
	case caller == operatorCaller:
		return p.Operator
	default:
		return slices.Contains(p.Modules, caller)
	}
}

// PeerOf returns the peer of a connection that a PeerAuth has dialed or accepted, or nil for any other connection. It unwraps
// connections that have a NetConn method.
func PeerOf(c net.Conn) *Peer {
	for c != nil {
		if known, ok := c.(interface{ peer() *Peer }); ok {
			return known.peer()
		}
		inner, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			return nil
		}
		c = inner.NetConn()
	}
	return nil
}
