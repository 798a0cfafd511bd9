package trust

import (
	"log/slog"
	"time"
)

// Deprecated: Use [PeerAuth].
//
//go:fix inline
type Door = PeerAuth

// Deprecated: Use [PeerAuth.SetCertIssuer].
//
//go:fix inline
func (a *PeerAuth) Staff(p *CertIssuer) { a.SetCertIssuer(p) }

// Deprecated: Use [NewPeerAuth].
//
//go:fix inline
func NewDoor(s Source, insecure bool) (*PeerAuth, error) { return NewPeerAuth(s, insecure) }

// Deprecated: Use [CertIssuer].
//
//go:fix inline
type Porter = CertIssuer

// Deprecated: Use [NewCertIssuer].
//
//go:fix inline
func NewPorter(current func() (*Authority, error), i Invitations, log *slog.Logger) *CertIssuer {
	return NewCertIssuer(current, i, log)
}

// Deprecated: Use [Bundle.NeedsRenewal].
//
//go:fix inline
func (b *Bundle) Aged(now time.Time) bool { return b.NeedsRenewal(now) }

// Deprecated: Use [Bundle.HasGossipKey].
//
//go:fix inline
func (b *Bundle) Seals() bool { return b.HasGossipKey() }

// Deprecated: Use [SealOverhead].
//
//go:fix inline
const SealedRoom = SealOverhead

// Deprecated: Use [Peer.Rejection].
//
//go:fix inline
func (p *Peer) Stranger() error { return p.Rejection() }

// Deprecated: Use [Peer.MayCallAs].
//
//go:fix inline
func (p *Peer) Speaks(caller string) bool { return p.MayCallAs(caller) }

// Deprecated: Use [Invitations.InvalidateAll].
//
//go:fix inline
func (s Invitations) End(now time.Time) error { return s.InvalidateAll(now) }

// Deprecated: Use [Token.IsIssuedBy].
//
//go:fix inline
func (t Token) Of(a *Authority) bool { return t.IsIssuedBy(a) }

// Deprecated: Use [PeerAuth.HasGossipKey].
//
//go:fix inline
func (a *PeerAuth) Has(key uint32) bool { return a.HasGossipKey(key) }

// Deprecated: Use [PeerAuth.SawUnknownAuthority].
//
//go:fix inline
func (a *PeerAuth) Outdated() bool { return a.SawUnknownAuthority() }

// Deprecated: Use [PeerAuth.AllowsPlaintext].
//
//go:fix inline
func (a *PeerAuth) Plain(to string) bool { return a.AllowsPlaintext(to) }

// Deprecated: Use [PeerAuth.UsesRetiredKey].
//
//go:fix inline
func (a *PeerAuth) Retired(packet []byte) bool { return a.UsesRetiredKey(packet) }

// Deprecated: Use [PeerAuth.VerifyStatement].
//
//go:fix inline
func (a *PeerAuth) Said(text []byte, p Proof) (Subject, error) { return a.VerifyStatement(text, p) }

// Deprecated: Use [PeerAuth.VerifyStatementWithChain].
//
//go:fix inline
func (a *PeerAuth) SaidUnder(text []byte, p, chain Proof) (Subject, error) {
	return a.VerifyStatementWithChain(text, p, chain)
}
