// Package interop is the root of the tests that run holon against other people's software. It is a Go module of its own, so that
// programs do not depend on the libraries that these tests need.
package interop
