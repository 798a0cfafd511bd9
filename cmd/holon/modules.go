package main

import (
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/order/orderfx"
	"holon/modules/registry/registryfx"
	"holon/modules/user/userfx"
)

// all returns the program's modules. To add a module, create a folder below modules/ and add a line here.
func all() []modules.Module {
	return []modules.Module{
		gatewayfx.With(apiInfo),
		orderfx.Module(),
		registryfx.Module(),
		userfx.Module(),
	}
}
