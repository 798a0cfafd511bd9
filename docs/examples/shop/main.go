// Command shop is a program as a team outside of this repository has one: it imports holon, and adds a module of its own.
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
