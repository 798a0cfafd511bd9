package modulestest

import "testing"

// Deprecated: Use [Node.AwaitEvents].
//
//go:fix inline
func (n *Node) Settled(t *testing.T) { n.AwaitEvents(t) }
