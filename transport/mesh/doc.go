// Package mesh connects one node to the others. It puts together what the packages beside it provide: rpc.Remote for calls that
// leave, wire.Server for calls that arrive, adapter.Port for requests of gateways, and the handshake of each connection. A real
// node and the nodes of modulestest both use it, so that a test reaches a module in the same way as production.
//
// It does not find out where modules run. Its caller says that: a node from gossip, a test from fixed addresses.
package mesh
