// Command grants manages a foundation's grant applications, from the first draft to the payout.
package main

import (
	"os"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/web"

	"grants/modules/application/applicationfx"
	"grants/modules/budget/budgetfx"
	"grants/modules/document/documentfx"
	"grants/modules/page"
	"grants/roles"
)

func main() { os.Exit(cmd.Program{Name: "grants", Modules: allModules()}.Main()) }

func allModules() []modules.Module {
	return []modules.Module{
		gatewayfx.With(gatewayfx.Options{Title: "Grants", Cookie: web.Cookie{Name: "session"}}),
		// Jobs and flows run without a user, so the application module needs a Grant to look up an applicant's address.
		userfx.With(userfx.Options{Roles: roles.Staff}).Grant(user.Get, "application"),
		budgetfx.Module(),
		applicationfx.Module(),
		documentfx.Module(),
		page.Module(),
	}
}
