package mesh

// Deprecated: Use [Node.ReconnectIfMethodsAdded].
//
//go:fix inline
func (n *Node) Renew() { n.ReconnectIfMethodsAdded() }

// Deprecated: Use [Node.CloseUntrusted].
//
//go:fix inline
func (n *Node) Review() { n.CloseUntrusted() }
