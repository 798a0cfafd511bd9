// Package http2 runs other projects' clients and test suites for HTTP/2 and gRPC against the gateway of the real binary.
package http2
