// Package rpc compares the cost of one remote call with transport/rpc, with grpc-go, and with net/http and encoding/json. It also
// measures what mutual TLS adds to transport/rpc. Each server runs in a separate process. The package has only benchmarks and their
// test. Run it in this folder:
//
//	go test -run '^$' -bench . -benchmem
//
// The code in userpb is generated from user.proto by protoc, with --go_out and --go-grpc_out.
package rpc
