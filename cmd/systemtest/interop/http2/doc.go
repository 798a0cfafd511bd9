// Package http2 tests HTTP/2 and gRPC at the gateway of the real binary, with and without TLS. It runs the h2spec conformance suite
// and grpc-go's interop cases. It also checks that requests cannot be smuggled to an HTTP/1.1 service, and that a restart under load
// fails no call. Run `go test` in this folder. With HOLON_TEST_LONG=1, the tests repeat more often.
//
// With embedded nodes, it also tests modules that serve gRPC and Connect, and compares a wrapped application with the bare one.
package http2
