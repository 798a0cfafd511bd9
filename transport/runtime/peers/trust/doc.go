// Package trust authenticates nodes to each other: their connections, their gossip packets, and the principals on whose behalf they call.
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
// because it could read this node's private key anyway. This lets nodes of several data dirs on one machine find each other. Nodes that
// share a cluster secret trust no process without a certificate, not even on loopback (see [FromSecrets]).
//
// Nodes on one machine authenticate each other too. Otherwise every account on the machine could call a module as an operator. The cost
// is about a tenth more CPU time for a call, and 2 ms of CPU time to open a connection. TLS sessions are never resumed, because a
// session could outlive the trust in its certificate. So every connection begins with a full handshake.
//
// docs/reference/membership.md says what a certificate permits, and what happens when the authority ([Authority.Next]) or a secret is
// rotated.
//
// Gossip uses the same kind of connection, and its packets are encrypted with a gossip key that the nodes share. This package encrypts
// the packets instead of memberlist's keyring, so that a running cluster can switch to encrypted gossip node by node. The
// file gossip.key in a bundle's folder holds only one gossip key, so nodes lose each other while that file changes. The setting
// gossip.key_file holds up to four gossip keys, and so allows a rotation.
//
// # Signed principals
//
// A call says on behalf of which user it is made. Only a gateway can know that, so the gateway's node signs the user, the roles and the
// scopes, and reuses the signature for 30 s. A node without a gateway forwards the signature with the calls that it makes for the user,
// and the receiver verifies it. Such a node can therefore act only for users whose requests have reached it, and cannot add a role. A
// node whose certificate lacks the name signs.holon needs no signature, so that a cluster can be upgraded node by node.
//
// # Joining
//
// The first node of a data dir creates the authority, in cluster/authority.pem. A node of another data dir requests its certificate on
// the node port or the gossip port, with the ALPN name holon-join/1. Its private key never leaves it. The join token contains the hash
// of the authority's public key, so the new node verifies the cluster before it reveals the join token's secret.
//
// # Cluster secrets
//
// Identical replicas have no first node that could create the authority. So each node derives an Ed25519 authority and a gossip key
// from the setting cluster_secret, with HKDF (secret.go). The cost is that whoever has the secret can pose as any node.
//
// A node has one key pair while it runs. It presents a certificate for that key pair from each of its secrets, and advertises all its
// gossip keys. Two nodes therefore need only one secret in common.
//
// The id of such a cluster is always [SecretCluster], because an id derived from the secret would change in a rotation. Only the secret
// keeps two such clusters apart. Nodes accept this id together with any other id, and never save it in the file cluster.id.
//
// # The parts
//
//   - A [Source] provides the node's current [Bundle] of certificates and keys (source.go, secret.go).
//   - [PeerAuth] uses the bundle to accept and dial connections (peerauth.go), to encrypt gossip (gossip.go), and to sign statements
//     (statement.go). credentials.go handles the change from one bundle to the next.
//   - [Peer] is the identity at the other end of a connection. principals.go signs and verifies the principals that cross it.
//   - A new node presents a [Token] to a [CertIssuer] to get its first certificate (join.go, issuer.go). [Invitations] stores the
//     join tokens.
package trust
