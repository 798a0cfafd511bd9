// Command grants manages the grant applications of several foundations, from the first draft to the payout.
package main

import (
	"os"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/org"
	"holon/modules/org/orgfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/web"

	"grants/modules/application"
	"grants/modules/application/applicationfx"
	"grants/modules/budget/budgetfx"
	"grants/modules/document/documentfx"
	"grants/modules/page"
)

func main() { os.Exit(cmd.Program{Name: "grants", Modules: allModules()}.Main()) }

func allModules() []modules.Module {
	return []modules.Module{
		gatewayfx.With(gatewayfx.Options{Title: "Grants", Cookie: web.Cookie{Name: "session"}}),
		// Jobs and flows run without a user, so the application module needs a Grant to read an account or an organisation.
		userfx.With(userfx.Options{PageStyle: page.AccountStyle}).Grant(user.Get, "application"),
		orgfx.With(orgfx.Options{Roles: []string{application.Reviewer}}).Grant(org.Get, "application"),
		budgetfx.Module(),
		applicationfx.Module(),
		documentfx.Module(),
		page.Module(),
	}
}
