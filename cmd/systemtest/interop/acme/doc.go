// Package acme tests that gateways obtain, share and replace certificates by ACME. The issuer is Pebble, the test server of Let's
// Encrypt. It runs inside the test process, and the gateways are processes of the real binary. Run `go test` in this folder.
package acme
