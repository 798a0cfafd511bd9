// Command orgprogram is a program with accounts and organisations, for tests. If SESSION_COOKIE is set, the gateway keeps the tokens in
// a cookie of that name.
package main

import (
	"os"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/org/orgfx"
	"holon/modules/user/userfx"
	"holon/transport/web"
)

func main() {
	gateway := gatewayfx.With(gatewayfx.Options{Cookie: web.Cookie{Name: os.Getenv("SESSION_COOKIE")}})
	os.Exit(cmd.Program{Name: "orgprogram", Modules: []modules.Module{gateway, userfx.Module(), orgfx.Module()}}.Main())
}
