// Package userpb has the gRPC service and messages of the benchmarked call. It is generated from user.proto.
package userpb
