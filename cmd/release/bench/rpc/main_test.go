package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
)

// serverVariable names the environment variable that makes the test binary run as the server of one RPC stack. The server prints its
// address, and exits when its standard input is closed.
const serverVariable = "HOLON_PEERS_SERVER"

func TestMain(m *testing.M) {
	kind := os.Getenv(serverVariable)
	if kind == "" {
		os.Exit(m.Run())
	}
	if err := runServer(kind); err != nil && !errors.Is(err, net.ErrClosed) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// rpcStack is one implementation of the call, with its server and its client.
type rpcStack struct {
	name string
	// serve serves calls until the listener is closed.
	serve func(net.Listener) error
	// dial returns a function that makes the call, and a function that closes the client.
	dial func(testing.TB, string) (call func(context.Context, string) error, closeClient func())
}

var rpcStacks = []rpcStack{
	{name: "holon", serve: serveHolon, dial: dialHolon},
	{name: "holon-mtls", serve: serveHolonMTLS, dial: dialHolonMTLS},
	{name: "grpc", serve: serveGRPC, dial: dialGRPC},
	{name: "http-json", serve: serveHTTP, dial: dialHTTP},
}

func runServer(kind string) error {
	for _, p := range rpcStacks {
		if p.name != kind {
			continue
		}
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		fmt.Println(ln.Addr())
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin)
			_ = ln.Close()
		}()
		return p.serve(ln)
	}
	return fmt.Errorf("unknown RPC stack %q", kind)
}
