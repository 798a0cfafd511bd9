// Command grpcplain serves ../grpcservice without holon, at the address in its argument.
package main

import (
	"context"
	"fmt"
	"net"
	"os"

	"holon/cmd/release/bench/grpcservice"
)

func main() {
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", os.Args[1])
	if err == nil {
		err = grpcservice.NewServer().Serve(listener)
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}
