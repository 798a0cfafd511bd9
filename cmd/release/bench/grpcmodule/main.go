// Command grpcmodule serves a gRPC service as a module, for BenchmarkModuleGRPC in the parent folder. With the argument "plain" and an
// address, it serves the same service with grpc-go alone. It also compiles with release 0.5.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"

	"google.golang.org/grpc"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
	"holon/transport/web"
)

func main() {
	if len(os.Args) == 3 && os.Args[1] == "plain" {
		fmt.Fprintln(os.Stderr, servePlain(os.Args[2]))
		os.Exit(1)
	}
	handler := modules.HTTP{Access: web.Public, GRPC: []string{"grpc.testing.TestService"}, Handler: func() http.Handler { return newServer() }}
	os.Exit(cmd.Main(gatewayfx.Module(), modules.New(contract.Contract{Module: "app", Major: 1}, modules.Handler(handler))))
}

func servePlain(addr string) error {
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", addr)
	if err != nil {
		return err
	}
	return newServer().Serve(listener)
}

func newServer() *grpc.Server {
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
