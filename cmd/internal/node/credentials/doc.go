// Package credentials gets a node its certificate and renews it, and keeps the authority and the join tokens of a data dir. Package trust
// has the cryptography and the protocol.
package credentials
