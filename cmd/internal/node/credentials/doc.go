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
// While the node runs, a [CertificateRenewer] renews the certificate and warns of join tokens that are about to expire. issued_log.go records
// which nodes got a certificate. node_name.go finds the name that matches a node's certificate.
package credentials
