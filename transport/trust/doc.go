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
// because it could read this node's private key anyway. This lets nodes of several data dirs on one machine find each other. Nodes that
// share a cluster secret trust no process without a certificate, not even on loopback (see [FromSecrets]).
//
// Nodes on one machine authenticate each other too. Otherwise every account on the machine could call a module as an operator. The cost
// is about a tenth more CPU time for a call, and 2 ms of CPU time to open a connection. TLS sessions are never resumed, because a
// session could outlive the trust in its certificate. So every connection begins with a full handshake.
//
// A node checks what it receives against the sender's certificate. It accepts a call only if the certificate names the calling module,
// an event only from the module that owns the topic, and a request for an http.Handler only from a gateway.
//
// A node may call as each module that its certificate names, and may claim that module's data, even while it does not run the module.
// Nodes may have certificates from different intermediate authorities of one root.
//
// Gossip uses the same kind of connection, and its packets are encrypted with a gossip key that the nodes share. This package encrypts
// the packets instead of memberlist's keyring, so that a running cluster can switch to encrypted gossip node by node. The
// file gossip.key in a bundle's folder holds only one gossip key, so nodes lose each other while that file changes. The setting
// gossip.key_file holds up to four gossip keys, and so allows a rotation.
//
// The replicas of a group share a certificate, which names no single node. They are named GROUP+HOST, and no other certificate is
// issued for such a name, so a replica cannot pose as a node outside its group. The cost is that only the whole group can be locked
// out. The flag --name replaces HOST. A new data dir takes the cluster's id from the certificate.
//
// # Signed principals
//
// A call says on behalf of which user it is made. Only a gateway can know that, so the gateway's node signs the user, the roles and the
// scopes, and reuses the signature for 30 s. A node without a gateway forwards the signature with the calls that it makes for the user,
// and the receiver verifies it. Such a node can therefore act only for users whose requests have reached it, and cannot add a role. A
// node whose certificate lacks the name signs.holon needs no signature, so that a cluster can be upgraded node by node.
//
// The receiver refuses and logs a call for a user that lacks a valid signature. The metric holon_call_principals_total counts these calls
// with proof="refused".
//
// A signature is valid for as long as the call may take: at least a minute, and a day for a stream. Nodes allow their clocks to differ
// by five minutes. The gateway's certificate is sent with the signature. If a node issues its own certificate and that names more than
// 32 modules, the node sends a second certificate for the same key pair instead, which names only the gateway.
//
// # Joining
//
// The first node of a data dir creates the authority, in cluster/authority.pem. A node of another data dir requests its certificate on
// the node port or the gossip port, with the ALPN name holon-join/1. Its private key never leaves it. The join token contains the hash
// of the authority's public key, so the new node verifies the cluster before it reveals the join token's secret.
//
// Each authority signs its successor, and the new node follows these signatures. A join token thus outlives rotations, which an
// autoscaler needs in order to add nodes later. The cost is that a rotation does not invalidate a leaked join token, which must be
// revoked. A rotation ends a join token only if the authority that created the join token was replaced more than a year before.
//
// # Rotating the authority
//
// The command "holon cluster rotate" replaces the authority ([Authority.Next]). The old authority signs the new authority, so nodes
// that know only the old authority accept the new certificates. A node that sees an unknown authority requests a new certificate. The
// old authority stays valid until a deadline. After that, nodes without a new certificate are locked out, and a go-away ends the
// connections that were opened with an old certificate. No authority or gossip key stays valid longer than its successor, so the
// earliest deadline applies to all older certificates too. A connection ends at most 10 s after its certificate stops being valid, and
// the streams on that connection end with it.
//
// The command "holon cluster remove" is a rotation that also names nodes. These nodes cannot renew a certificate that was signed by an
// authority from before the removal.
//
// # Cluster secrets
//
// Identical replicas have no first node that could create the authority. So each node derives an Ed25519 authority and a gossip key
// from the setting cluster_secret, with HKDF (secret.go). The cost is that whoever has the secret can pose as any node.
//
// The node writes neither the authority nor its certificate to disk. A data dir can start to use a secret and later stop, and keeps its
// data, its own cluster id and its own authority.
//
// A secret must be random, because anyone who can connect to a node can test guesses against its certificate offline. The output of
// "openssl rand -base64 32" or "openssl rand -hex 32" will do. strength.go refuses typical human-made secrets, also if they are encoded
// as hex or base64. It cannot detect the hash of a weak password, or a secret that has been published.
//
// A node has one key pair while it runs. It presents a certificate for that key pair from each of its secrets, and advertises all its
// gossip keys. Two nodes therefore need only one secret in common.
//
// When a secret is removed, the node reconnects to all members. A member that presents a valid certificate for the same key pair keeps
// its connections, and all other connections end. For another 10 s the node accepts packets with the removed gossip key, but only from
// members that also have a gossip key that the node keeps.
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
