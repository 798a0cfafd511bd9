// Command shop runs the modules that main lists, in one process or on many nodes.
package main

import (
	"os"

	"holon/cmd"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/registry/registryfx"
	"holon/modules/user/userfx"
	"shop/modules/invoice/invoicefx"
	"shop/modules/mail"
	"shop/modules/note/notefx"
)

// To use webhooks or a message broker, replace cmd.Main with the following call, and run go mod tidy:
//
//	cmd.Program{Modules: []modules.Module{…}, Brokers: []broker.Kind{webhook.Kind()}}.Main()
//
// Each kind of broker has a package below holon/modules/broker. holon's docs/brokers.md shows how to configure them.
func main() {
	os.Exit(cmd.Main(
		gatewayfx.Module(),
		registryfx.Module(),
		userfx.Module(),
		notefx.Module(),
		invoicefx.Module(),
		mail.Module(os.Stdout),
	))
}
