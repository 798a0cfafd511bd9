// Package release is the root of the tools that build, check and measure a release. It is a separate Go module, so that programs do
// not depend on the libraries that these tools need.
//
//   - bench measures the binary's throughput, and bench/rpc the cost of a remote call (`make bench`).
//   - compat checks that programs and HTTP clients of the latest release still work (`make compat`).
//   - image builds the container image and the software bill of materials (`make image`).
//   - package has the files from which nfpm builds the .deb and .rpm packages (`make package`).
package release
