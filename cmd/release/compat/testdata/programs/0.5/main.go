// Command shop runs the modules that allModules lists, in one process or on many nodes.
package main

import (
	"os"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/registry/registryfx"
	"holon/modules/user/userfx"
	"shop/modules/checkout"
	"shop/modules/invoice/invoicefx"
	"shop/modules/note/notefx"
	"shop/modules/page"
)

// To use webhooks or a message broker, replace cmd.Main with the following call, and run go mod tidy:
//
//	cmd.Program{Modules: allModules(), Brokers: []broker.Kind{webhook.Kind()}}.Main()
//
// Each kind of broker has a package below holon/modules/broker. holon's docs/brokers.md shows how to configure them.
func main() { os.Exit(cmd.Main(allModules()...)) }

func allModules() []modules.Module {
	return []modules.Module{
		gatewayfx.Module(),
		registryfx.Module(),
		userfx.Module(),
		notefx.Module(),
		invoicefx.Module(),
		page.Module(),
		checkout.Module(),
	}
}
