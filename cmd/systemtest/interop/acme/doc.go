// Package acme tests that gateways get certificates from Pebble, the test server of Let's Encrypt.
package acme
