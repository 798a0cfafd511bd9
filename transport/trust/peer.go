package trust

import (
	"crypto/x509"
	"net"
	"slices"
)

// operatorCaller is the caller that is no module.
const operatorCaller = "node"

// Peer is what is proved of the process at the other end of a connection. That of a connection on which nobody asks for proof is nil.
type Peer struct {
	Subject
	// fullyTrusted is why a process may speak for all without a certificate; stranger is why another may not speak at all.
	fullyTrusted bool
	rejection    error
	// certs are its certificates, and chain those that are passed on, one after the other; own is what this node has shown.
	certs       []*x509.Certificate
	chain       string
	localBundle *Bundle
	creds       *credentials
	principals  *principalSigner
	// trustedWithoutCert reports whether the process that has dialled could do without certificates.
	trustedWithoutCert func() bool
}

// Rejection returns why the process may not be here, nil for one that may.
func (p *Peer) Rejection() error {
	if p == nil {
		return nil
	}
	return p.rejection
}

// Is reports whether the process may be the node of that name.
func (p *Peer) Is(node string) bool { return p == nil || p.fullyTrusted || p.Covers(node) }

// Runs reports whether a module's calls may go to the process. Each node answers what is asked of nodes.
func (p *Peer) Runs(module string) bool {
	return p == nil || p.fullyTrusted || module == operatorCaller || slices.Contains(p.Modules, module)
}

// MayCallAs reports whether the process may call in the name of a module, or as an operator under the name "node".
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

// PeerOf returns who is at the other end of a connection that a Door has opened or let in, also inside of others that tell what
// they stand on.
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
