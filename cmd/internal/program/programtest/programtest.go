// Package programtest provides the program that the tests below cmd/internal run.
package programtest

import (
	"holon/cmd/internal/program"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/order/orderfx"
	"holon/modules/registry/registryfx"
	"holon/modules/runtime/kernel"
	"holon/modules/user/userfx"
)

// BuiltInProgram returns a program of the four modules that come with holon.
func BuiltInProgram() program.Program {
	return program.Program{Name: "holon", Version: "0.1.0-dev", Modules: kernel.OpenAll(
		gatewayfx.Module(), orderfx.Module(), registryfx.Module(), userfx.Module(),
	)}.Completed()
}
