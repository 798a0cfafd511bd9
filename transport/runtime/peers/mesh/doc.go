// Package mesh connects one node to the other nodes of its cluster.
//
// A [Node] combines dispatch.Remote for outgoing calls, wire.Server for incoming calls, and adapter.Port for HTTP requests from other
// gateways. It also supplies the handshake of each connection. Real nodes and the nodes of modulestest both use it, so a test reaches
// a module in the same way as production does.
//
// The package does not discover where modules run. The caller provides that in [Params]: a real node from gossip, and a test from
// fixed addresses.
package mesh
