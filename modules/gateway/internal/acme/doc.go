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
// # Which certificate a client gets
//
// A host that gateway.tls.cert_file covers keeps that certificate. A client that asks for a host outside gateway.acme.hosts gets the same
// certificate, or is refused if there is no such file.
//
// # Renewal
//
// A certificate is renewed within the window that the issuer recommends, at the latest when a tenth of its lifetime is left. The gateway
// polls that window as often as the issuer says, by default every 6 hours, so it also replaces a revoked certificate. Without a window,
// renewal begins when a third of the lifetime is left, or half for a lifetime of under 10 days. A new certificate is kept for at least 6
// hours, or for a quarter of its lifetime if that is less.
//
// After a failed order, the gateway also waits for the issuer's Retry-After, for up to 7 days. The wait survives a restart, so that a
// node in a crash loop does not use up the issuer's limits. A reload of the routes ends the wait, unless a Retry-After still holds.
//
// # Files
//
// The folder acme/ISSUER in the data dir holds the account's private key, the certificates and the time of the next order. Each ACME
// directory has its own folder. All nodes of a data dir share these files, and only one node orders at a time. The credentials for
// external account binding are needed only to create the account.
//
// A gateway with an empty folder gets the certificates from another gateway if one runs, and otherwise orders new certificates. At its
// start, a gateway warns if the data dir is on a tmpfs, on an emptyDir or in its container's own file system.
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
