package gatewayfx_test

import (
	"net/http"

	"holon/modules/gateway/gatewayfx"
	"holon/transport/web"
)

// A gateway that takes "Authorization: Token x" or a cookie, and sends errors as {"message": "…"}.
func ExampleWith() {
	type Failure struct {
		Message string `json:"message"`
	}
	_ = gatewayfx.With(gatewayfx.Options{ // for the list of cmd.Main
		Title:   "Shop",
		Schemes: []string{"Token"},
		Cookie:  web.Cookie{Name: "session"},
		Errors:  web.ErrorsAs(func(_ *http.Request, p *web.Problem) Failure { return Failure{p.Detail} }),
	})
}
