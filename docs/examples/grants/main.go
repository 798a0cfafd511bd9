// Command grants manages the grant applications of several foundations, from the first draft to the payout.
package main

import (
	"net/http"
	"os"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/web"

	"grants/foundation"
	"grants/modules/application/applicationfx"
	"grants/modules/budget/budgetfx"
	"grants/modules/document/documentfx"
	"grants/modules/page"
	"grants/roles"
)

func main() { os.Exit(cmd.Program{Name: "grants", Modules: allModules()}.Main()) }

func allModules() []modules.Module {
	shared := []modules.Module{
		gatewayfx.With(gatewayfx.Options{Title: "Grants", Cookie: web.Cookie{Name: "session"},
			Description: "Each foundation has this API at its own host name. All foundations share the accounts."}),
		// Jobs and flows run without a user, so the application module needs a Grant to look up an applicant's address.
		userfx.With(userfx.Options{Roles: roles.OfAllFoundations()}).Grant(user.Get, "application"),
	}
	perFoundation := modules.Middleware{Routes: []func(http.Handler) http.Handler{foundation.FromHost}}.Wrap(
		budgetfx.Module().With(modules.Tenant(foundation.Current)), // one declaration applies to all modules
		applicationfx.Module(),
		documentfx.Module(),
		page.Module(),
	)
	return append(shared, perFoundation...)
}
