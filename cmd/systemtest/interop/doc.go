// Package interop is the root of the tests that run holon against third-party software. It is a separate Go module, so that programs
// do not depend on the libraries that these tests need.
//
// `make outside` runs them, and `make deep` adds their variants. Only `make prove` runs those in webhooks. Each package's comment
// describes what it tests and needs.
package interop
