// Command cookieprogram is a program with accounts whose gateway keeps the tokens in cookies. The browser tests run it, because the
// holon binary does not set the gateway's Cookie option.
package main

import (
	"os"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/user/userfx"
	"holon/transport/web"
)

func main() {
	gateway := gatewayfx.With(gatewayfx.Options{Cookie: web.Cookie{Name: "session"}})
	os.Exit(cmd.Program{Name: "cookieprogram", Modules: []modules.Module{gateway, userfx.Module()}}.Main())
}
