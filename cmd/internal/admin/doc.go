// Package admin defines the protocol of a node's admin port, and has the client that commands use for it. The handlers are in package
// node/adminapi, where a subject has the same file name as here.
//
// Most files hold the JSON requests and replies of one subject. These have the mechanisms:
//   - client.go has [Client], which sends requests to one node.
//   - local_nodes.go finds the nodes of a data dir, and returns a Client for each.
//   - peers.go has [NodeContract], the methods that nodes call on each other on behalf of an operator.
//   - forward.go has the messages that carry an admin request to another node.
//   - query.go parses query parameters.
//
// Commands and nodes of different releases exchange these types, so JSON keys and method names must not change. The names of embedded
// types are also part of testdata/contract.golden.
package admin
