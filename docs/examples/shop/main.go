// Command shop shows how a team builds its own program on holon. It is a separate Go module that imports holon's modules, and adds the
// module payment.
package main

import (
	"os"

	"holon/cmd"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/order"
	"holon/modules/order/orderfx"
	"holon/modules/registry/registryfx"
	"holon/modules/user/userfx"

	"shop/payment"
)

func main() {
	os.Exit(cmd.Main(
		gatewayfx.Module(),
		registryfx.Module(),
		userfx.Module(),
		orderfx.Module().Grant(order.Confirm, "payment").Grant(order.Cancel, "payment"),
		payment.Module(),
	))
}
