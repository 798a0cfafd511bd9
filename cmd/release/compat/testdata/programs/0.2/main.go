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

func main() {
	os.Exit(cmd.Main(
		gatewayfx.Module(),
		registryfx.Module(),
		userfx.Module(),
		note.Module(),
		invoicefx.Module(),
	))
}
