// Package acme gets certificates for the names of the public port from an issuer that speaks ACME (RFC 8555), and keeps them. Of
// several gateways behind one name the first by name orders. The others ask it for what it has, and answer for it when the issuer
// comes to them.
package acme
