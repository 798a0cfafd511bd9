// Package trust authenticates nodes to each other: their connections, their gossip packets, and the principals on whose behalf they
// call. It is holon's machinery, and module authors do not need it.
//
// Every node has a certificate from its cluster's [Authority]. The certificate names the node in a SPIFFE URI, and has a DNS name for
// each permission:
//
//	spiffe://CLUSTER/node/NAME    the node
//	spiffe://CLUSTER/group/NAME   alternatively, any node whose name begins with NAME+
//	MODULE.module.holon           the node may run the module, and call in its name
//	operator.holon                the node may make the calls of an operator
//	signs.holon                   the node's calls for a user must carry a gateway's signature
//
// Connections use mutual TLS 1.3. A process without a certificate is trusted only if it runs on the same machine as the same user,
// because it could read this node's keys anyway. Nodes that share a cluster secret each derive the authority from it, and trust no
// process without a certificate (see [FromSecrets]).
//
// # The parts
//
//   - A [Source] provides the node's current [Bundle] of certificates and keys (source.go, secret.go).
//   - [PeerAuth] uses the bundle to accept and dial connections (peerauth.go), to encrypt gossip (gossip.go), and to sign statements
//     (statement.go). credentials.go handles the change from one bundle to the next.
//   - [Peer] is the identity at the other end of a connection. principals.go signs and verifies the principals that cross it.
//   - A new node presents a [Token] to a [CertIssuer] to get its first certificate (join.go, issuer.go). [Invitations] stores the
//     tokens.
package trust
