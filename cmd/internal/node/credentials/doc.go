// Package credentials gets a node its certificate and renews it. It also manages the certificate authority and the join tokens in a
// data dir. Package transport/trust has the cryptography and the protocol.
//
// A bundle is a node's certificate together with its key and the authorities that it trusts. At the start, a [Loader] finds the node's
// [Credentials] in one of four ways:
//
//   - It derives them from the cluster secret (secrets.go).
//   - It reads the bundle that the settings name.
//   - It joins a cluster with a token (join.go), and reuses the resulting bundle at later starts.
//   - It signs its own certificate with the data dir's authority (authority.go).
//
// While the node runs, a [CertificateRenewer] renews the certificate and warns of join tokens that are about to expire. issued_log.go
// records which nodes got a certificate. node_name.go finds the name that matches a node's certificate.
//
// "holon cluster remove" checks the given node names against that record, cluster/issued.jsonl, which has a line for each certificate
// that went to another data dir. Certificates that an earlier release has issued are missing there. So the command also accepts the
// nodes that have used a join token, and the members that running nodes see.
package credentials
