// Command orgprogram is a program with accounts and organisations, for tests. If SESSION_COOKIE is set, the gateway keeps the tokens in
// a cookie of that name. The program has its own format of errors and its own style, with which the built-in pages must work.
package main

import (
	"net/http"
	"os"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/org/orgfx"
	"holon/modules/user/userfx"
	"holon/transport/web"
)

type failure struct {
	Reason string `json:"reason"`
}

func main() {
	gateway := gatewayfx.With(gatewayfx.Options{
		Cookie: web.Cookie{Name: os.Getenv("SESSION_COOKIE")},
		Errors: web.ErrorsAs(func(_ *http.Request, p *web.Problem) failure { return failure{p.Detail} }),
	})
	users := userfx.With(userfx.Options{PageStyle: "p { color: light-dark(navy, ivory) }"})
	os.Exit(cmd.Program{Name: "orgprogram", Modules: []modules.Module{gateway, users, orgfx.Module()}}.Main())
}
