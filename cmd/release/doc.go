// Package release is the root of the tools that build, check and measure a release. It is a Go module of its own, so that programs do
// not depend on the libraries that these tools need.
package release
