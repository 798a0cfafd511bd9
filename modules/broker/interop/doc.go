// Package interop tests the brokers against servers that it starts, and measures them. It is a Go module of its own, so that programs
// do not depend on what these tests need.
package interop
