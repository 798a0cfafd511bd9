// Command recipes is the program whose code the manual quotes. Run it with: go run ./docs/examples/recipes run
package main

import (
	"os"

	"holon/cmd"
	"holon/docs/examples/recipes/internal/note/notefx"
	"holon/docs/examples/recipes/internal/payment"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/broker/webhook"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
)

func main() {
	os.Exit(cmd.Program{
		Name: "notes", Modules: allModules(),
		Brokers: []broker.Kind{webhook.Kind()},
	}.Main())
}

func allModules() []modules.Module {
	return []modules.Module{
		gatewayfx.Module(),
		userfx.With(userfx.Options{Roles: []string{"editor"}, NoRoutes: true}).
			Allow(user.Get, "note").Grant(user.Find, "note"),
		notefx.Module(),
		payment.Module(),
	}
}
