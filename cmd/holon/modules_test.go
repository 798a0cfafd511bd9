package main

import (
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/order/orderfx"
	"holon/modules/registry/registryfx"
	"holon/modules/user/userfx"
)

// four is the list that the tests run on, so that who adds a module to modules.go finds them as they were. Only tests that
// hold a rule for every module look at all().
func four() []modules.Module {
	return []modules.Module{
		gatewayfx.With(apiInfo),
		orderfx.Module(),
		registryfx.Module(),
		userfx.Module(),
	}
}
