// Package grpcservice is the service that ../grpcmodule and ../grpcplain both serve.
package grpcservice

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	testpb "google.golang.org/grpc/interop/grpc_testing"
)

// NewServer returns a server with two methods of grpc-go's test service.
func NewServer() *grpc.Server {
	server := grpc.NewServer()
	testpb.RegisterTestServiceServer(server, service{})
	return server
}

type service struct {
	testpb.UnimplementedTestServiceServer
}

// UnaryCall returns the request's payload.
func (service) UnaryCall(_ context.Context, r *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
	return &testpb.SimpleResponse{Payload: r.GetPayload()}, nil
}

// StreamingInputCall takes 2 ms for each message, and returns how many bytes it has received.
func (service) StreamingInputCall(stream testpb.TestService_StreamingInputCallServer) error {
	total := new(testpb.StreamingInputCallResponse)
	for {
		message, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return stream.SendAndClose(total)
		}
		if err != nil {
			return err
		}
		total.AggregatedPayloadSize += int32(len(message.GetPayload().GetBody()))
		<-time.After(2 * time.Millisecond)
	}
}
