package wire

import "holon/transport/runtime/peers/trust"

// Deprecated: Use [Conn.VerifiedPeer].
//
//go:fix inline
func (c *Conn) Proved() *trust.Peer { return c.VerifiedPeer() }

// Deprecated: Use [Conn.GoingAway].
//
//go:fix inline
func (c *Conn) Going() bool { return c.GoingAway() }
