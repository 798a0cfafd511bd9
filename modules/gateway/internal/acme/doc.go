// Package acme obtains and renews the certificates of the public port from an ACME issuer (RFC 8555). It is holon's machinery.
//
// [Manager] runs the loop that orders certificates (manager.go), and serves them in TLS handshakes (handshake.go). [Client] is the
// client for the issuer. renewal.go and backoff.go decide when to order, and store.go saves the results in the data dir.
//
// When several gateways serve one host, the gateway whose node name sorts first orders the certificate. The others copy it from that
// gateway, and also present its challenge if the issuer connects to them (peers.go).
//
// Gateways share no database, which is why they request certificates and challenges from each other. The cost is that every gateway has
// all private keys. Also, two gateways with different data dirs both order a certificate if they start at the same moment and do not know
// of each other yet.
//
// # Choice of libraries
//
// The package uses the ACME client of golang.org/x/crypto, and orders certificates before the first client connects. It does not use
// autocert, which orders during a TLS handshake, orders again for each client after a failure, and does not report why a renewal failed.
//
// golang.org/x/crypto/acme lacks renewal information (ARI, RFC 9773), so renewal.go fetches it with plain GET requests. The library acmez
// supports ARI, but its errors drop the Retry-After header that the backoff needs. The cost is that an order does not name the
// certificate that it replaces, so the order counts towards the issuer's rate limits like any other renewal.
package acme
