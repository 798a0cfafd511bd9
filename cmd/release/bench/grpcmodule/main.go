// Command grpcmodule serves ../grpcservice as a module, for BenchmarkModuleGRPC in the parent folder.
package main

import (
	"os"

	"holon/cmd"
	"holon/cmd/release/bench/grpcservice"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
	"holon/transport/web"
)

func main() {
	handler := modules.HTTP{Access: web.Public, GRPC: []string{"grpc.testing.TestService"}, Handler: grpcservice.NewServer}
	os.Exit(cmd.Main(gatewayfx.Module(), modules.New(contract.Contract{Module: "app", Major: 1}, modules.Handler(handler))))
}
