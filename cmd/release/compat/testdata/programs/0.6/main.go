// Command shop uses what the user docs of holon 0.6 show. The modules tag, invoice and page are the output of `new module`.
package main

import (
	"net/http"
	"os"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/go-kit/kit/endpoint"
	"github.com/go-kit/kit/ratelimit"
	"golang.org/x/time/rate"

	"holon/cmd"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/broker/webhook"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/registry/registryfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/web"
	"shop/modules/expense"
	"shop/modules/invoice/invoicefx"
	"shop/modules/loan"
	"shop/modules/market"
	"shop/modules/note/notefx"
	"shop/modules/page"
	"shop/modules/stock/stockfx"
	"shop/modules/tag/tagfx"
)

func main() { os.Exit(program().Main()) }

func program() cmd.Program {
	return cmd.Program{
		Name:    "shop",
		Modules: allModules(),
		Brokers: []broker.Kind{webhook.Kind()},
		Middleware: modules.Middleware{
			Calls:  []endpoint.Middleware{ratelimit.NewErroringLimiter(rate.NewLimiter(5000, 5000))},
			Events: []message.HandlerMiddleware{middleware.Timeout(20 * time.Second)},
			Routes: []func(http.Handler) http.Handler{addShopHeader},
		},
	}
}

func allModules() []modules.Module {
	return []modules.Module{
		gatewayfx.With(gatewayfx.Options{Title: "Shop", Cookie: web.Cookie{Name: "session"}}),
		registryfx.Module(),
		userfx.With(userfx.Options{Roles: []string{"editor"}}).
			Allow(user.Get, "note").Grant(user.Find, "note").Grant(user.Get, "loan"),
		notefx.Module(),
		stockfx.Module(),
		loan.Module(),
		expense.Module(),
		market.Module(),
		tagfx.Module(),
		invoicefx.Module(),
		page.Module(),
	}
}

func addShopHeader(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Shop", "open")
		next.ServeHTTP(w, r)
	})
}
