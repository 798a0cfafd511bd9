// Package grpcwire reads and writes the parts of gRPC, gRPC-Web and Connect that holon needs to pass a call on: which protocol a request
// uses, when its deadline is, where its messages end, and how a call ends with a status. It never decodes a message. It is holon's
// machinery, which the gateway shares with httpapi and adapter.
//
// The specifications are PROTOCOL-HTTP2.md and PROTOCOL-WEB.md in the folder doc of github.com/grpc/grpc, and
// connectrpc.com/docs/protocol.
package grpcwire
