// Package rpc holds no code but benchmarks: a call of transport/rpc beside the same call of grpc-go and of net/http with
// encoding/json, each with its server in another process, and what mutual TLS adds to it.
//
// What userpb holds beside user.proto is what protoc makes of it with --go_out and --go-grpc_out.
package rpc
