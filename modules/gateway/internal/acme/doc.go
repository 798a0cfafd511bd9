// Package acme obtains and renews the certificates of the public port from an ACME issuer (RFC 8555). It is holon's machinery.
//
// [Manager] runs the loop that orders certificates (manager.go), and serves them in TLS handshakes (handshake.go). [Client] is the
// client for the issuer. renewal.go and backoff.go decide when to order, and store.go saves the results in the data dir.
//
// When several gateways serve one host, the gateway whose node name sorts first orders the certificate. The others copy it from that
// gateway, and also present its challenge if the issuer connects to them (peers.go).
//
// docs/decisions.md explains why the gateway does not use autocert.
package acme
