package trust

import "log/slog"

// Deprecated: Use [PeerAuth].
//
//go:fix inline
type Door = PeerAuth

// Deprecated: Use [PeerAuth.SetCertIssuer].
//
//go:fix inline
func (d *PeerAuth) Staff(p *CertIssuer) { d.SetCertIssuer(p) }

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
func NewPorter(present func() (*Authority, error), i Invitations, log *slog.Logger) *CertIssuer {
	return NewCertIssuer(present, i, log)
}
