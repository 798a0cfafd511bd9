// Command shop runs these modules, in one process or on many nodes.
package main

import (
	"os"

	"holon/cmd"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/registry/registryfx"
	"holon/modules/user/userfx"
	"shop/modules/invoice/invoicefx"
	"shop/modules/note"
)

// For webhooks or a broker, call cmd.Program{Modules: []modules.Module{…}, Brokers: []broker.Kind{webhook.Kind()}}.Main() instead,
// and run go mod tidy. The kinds are in the packages below holon/modules/broker, and holon's docs/brokers.md has their settings.
func main() {
	os.Exit(cmd.Main(
		gatewayfx.Module(),
		registryfx.Module(),
		userfx.Module(),
		note.Module(),
		invoicefx.Module(),
	))
}
