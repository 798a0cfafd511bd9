package clustertest

// Deprecated: Use [Node.MustLeave].
//
//go:fix inline
func (n *Node) Bye() { n.MustLeave() }

// Deprecated: Use [Network.SetProbeResponder].
//
//go:fix inline
func (n *Network) Answer(addr, name string) { n.SetProbeResponder(addr, name) }
