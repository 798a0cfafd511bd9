// Command conduit implements the RealWorld API, a blog for many authors, with holon. The specification comes from the RealWorld project
// (https://github.com/gothinkster/realworld, MIT License).
package main

import (
	"os"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/web"

	"conduit/api"
	"conduit/article/articlefx"
	"conduit/profile/profilefx"
)

func main() { os.Exit(cmd.Program{Name: "conduit", Modules: allModules()}.Main()) }

func allModules() []modules.Module {
	return []modules.Module{
		gatewayfx.With(gatewayfx.Options{Title: "Conduit", Schemes: []string{"Token"}, Errors: web.ErrorsAs(api.FormatProblem), Lenient: true}),
		// The user module stores accounts, passwords and sessions. Its own routes are off, because the profile module provides them.
		userfx.With(userfx.Options{NoRoutes: true}).
			Allow(user.Register, "profile").Allow(user.Login, "profile").Allow(user.Get, "profile").Allow(user.Update, "profile").
			Grant(user.SetPassword, "profile"),
		profilefx.Module(),
		articlefx.Module(),
	}
}
