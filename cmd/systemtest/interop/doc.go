// Package interop is the root of the tests that run holon against third-party software. It is a separate Go module, so that programs
// do not depend on the libraries that these tests need.
//
// `make race` runs the tests in broker, `make prove` those in webhooks, and `make nested` the others. Each package's comment describes
// what it tests and needs.
package interop
