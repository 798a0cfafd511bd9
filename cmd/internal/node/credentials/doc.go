// Package credentials gets a node its certificate and renews it. It also manages the certificate authority and the join tokens in a
// data dir. Package transport/runtime/peers/trust has the cryptography and the protocol.
//
// A bundle is a node's certificate together with its private key and the authorities that it trusts. At the start, a [Loader] finds the
// node's [Credentials] in one of four ways:
//
//   - It derives them from the cluster secret (secrets.go).
//   - It reads the bundle that the settings name.
//   - It joins a cluster with a join token (join.go), and reuses the resulting bundle at later starts.
//   - It signs its own certificate with the data dir's authority (authority.go).
//
// While the node runs, a [CertificateRenewer] renews the certificate and warns of join tokens that are about to expire. issued_log.go
// records which nodes got a certificate. node_name.go finds the name that matches a node's certificate.
//
// # Which modules a certificate names
//
// A module can move only to a node whose certificate names the module.
//
//   - With the cluster secret or the data dir's authority, the certificate names every module of the program.
//   - With a join token, the certificate names the join token's modules, also after a renewal.
//   - In both cases, the certificate names the gateway only if the node ran the gateway when it got the certificate.
//   - A bundle from the settings names the modules for which it was written, whether the node runs them or not.
//
// # Warnings about join tokens
//
// A join token that lasts more than a day gets a warning in the last quarter of its life, but at most 14 days before it expires. It also
// gets a warning when a tenth of its uses is left. The node with the authority logs the warning once a day, "holon describe" and "holon
// token ls" show it, and the metric holon_join_tokens_ending counts it. The warning ends when the join token is revoked, or a week after
// its expiry.
//
// # Removing nodes
//
// "holon cluster remove" checks the given node names against the file cluster/issued.jsonl, which has a line for each certificate
// that went to another data dir. Certificates that an earlier release has issued are missing there. So the command also accepts the
// nodes that have used a join token, and the members that running nodes see.
package credentials
