package trust

import (
	"crypto/x509"
	"net"
	"slices"
)

// operator is the caller that is no module.
const operator = "node"

// Peer is what is proved of the process at the other end of a connection. That of a connection on which nobody asks for proof is nil.
type Peer struct {
	Subject
	// believed is why a process may speak for all without a certificate; stranger is why another may not speak at all.
	believed bool
	stranger error
	// shown are its certificates, and chain those that are passed on, one after the other; own is what this node has shown.
	shown      []*x509.Certificate
	chain      string
	own        *Bundle
	creds      *credentials
	principals *principalSigner
	// near reports whether the process that has dialled could do without certificates.
	near func() bool
}

// Stranger returns why the process may not be here, nil for one that may.
func (p *Peer) Stranger() error {
	if p == nil {
		return nil
	}
	return p.stranger
}

// Is reports whether the process may be the node of that name.
func (p *Peer) Is(node string) bool { return p == nil || p.believed || p.Covers(node) }

// Runs reports whether a module's calls may go to the process. Each node answers what is asked of nodes.
func (p *Peer) Runs(module string) bool {
	return p == nil || p.believed || module == operator || slices.Contains(p.Modules, module)
}

// Speaks reports whether the process may call in the name of a module, or as an operator under the name "node".
func (p *Peer) Speaks(caller string) bool {
	switch {
	case p == nil || p.believed:
		return true
	case caller == operator:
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
