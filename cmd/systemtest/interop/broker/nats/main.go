// Command nats is an example program with outlets and inlets for NATS JetStream.
package main

import (
	"os"

	"holon/cmd"
	"holon/cmd/systemtest/interop/broker/nats/jetstream"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/order/orderfx"
	"holon/modules/user/userfx"
)

func main() {
	all := []modules.Module{gatewayfx.Module(), orderfx.Module(), userfx.Module()}
	os.Exit(cmd.Program{Name: "shop", Modules: all, Brokers: []broker.Kind{jetstream.Kind()}}.Main())
}
