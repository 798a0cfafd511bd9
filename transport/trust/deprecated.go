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
