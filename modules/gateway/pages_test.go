package gateway_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/order/orderfx"
	"holon/modules/user/userfx"
)

// TestCrossOriginPage signs up, signs in and orders, and can read what went wrong.
func TestCrossOriginPage(t *testing.T) {
	t.Parallel()
	const page = "https://shop.example"
	placed := []modules.Module{gatewayfx.Module(), orderfx.Module(), userfx.Module()}
	n := modulestest.Start(t, modulestest.InProcess, placed, modulestest.Settings("gateway", func(s *gatewayfx.Settings) {
		s.CORS.Origins = []string{page}
		s.RateLimits = []gatewayfx.RateLimit{{Name: "few", Requests: 1, Per: time.Hour, By: "client", For: []string{"route:list-users"}}}
		people := gatewayfx.Route{Name: "people", Path: "/people", Methods: []string{"GET"}, Service: "user", Rewrite: "/users"}
		people.Defaults()
		s.Routes = []gatewayfx.Route{people}
	}))
	token := ""
	send := func(want int, method, path, body string) string {
		t.Helper()
		asked := n.Do(t, modulestest.Request{Method: http.MethodOptions, Path: path, Header: map[string]string{"Origin": page, "Access-Control-Request-Method": method}})
		if may := asked.Header; asked.Status != http.StatusNoContent || may.Get("Access-Control-Allow-Origin") != page ||
			!strings.Contains(may.Get("Access-Control-Allow-Methods"), method) || !strings.Contains(may.Get("Access-Control-Allow-Headers"), "Authorization") {
			t.Errorf("before %s %s: %d %v", method, path, asked.Status, may)
		}
		r := modulestest.Request{Method: method, Path: path, Token: token, Header: map[string]string{"Origin": page}}
		if body != "" {
			r.Body = body
		}
		reply := n.Do(t, r)
		if reply.Status != want || reply.Header.Get("Access-Control-Allow-Origin") != page {
			t.Errorf("%s %s: %d %s %v", method, path, reply.Status, reply.Body, reply.Header)
		}
		return string(reply.Body)
	}
	const order = `{"currency":"EUR","items":[{"sku":"book-1","quantity":1,"unit_price":100}]}`
	send(201, "POST", "/users", `{"name":"Ada","email":"ada@example.com","password":"correct horse"}`)
	send(401, "POST", "/orders", order)
	_, rest, _ := strings.Cut(send(201, "POST", "/sessions", `{"email":"ada@example.com","password":"correct horse"}`), `"access_token":"`)
	token, _, _ = strings.Cut(rest, `"`)
	send(201, "POST", "/orders", order)
	send(422, "POST", "/orders", `{"currency":"EUR","items":[]}`)
	send(404, "GET", "/orders/none", "")
	send(403, "GET", "/people", "")
	send(429, "GET", "/users", "")
	n.Withdraw("order")
	send(503, "GET", "/orders", "")
}
