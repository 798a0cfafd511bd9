package browser

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// meterResponse returns a fake response of /meter that uses every feature of the meter page.
func meterResponse() object {
	count := func(median, most int) object { return object{"median": median, "most": most} }
	need := func(module, when string) object { return object{"module": module, "when": when} }
	return object{
		"placement": [][]string{{"gateway", "registry"}, {"order", "shop"}, {"user"}}, "rtt_ns": 1e6, "crossing_ns": 60e3,
		"gateways": []string{"b", "e"}, "missing": []object{{"node": "c", "why": "no answer " + hostileMarkup}},
		"loops":  []object{{"text": "GET /orders: order calls user.get 40 times " + hostileMarkup, "advice": "Add a method that takes a list."}},
		"cycles": []object{{"text": "order and shop call each other", "advice": "Replace one of the calls with an event."}},
		"routes": []object{
			{"route": "GET /orders", "requests": 64, "calls": count(12, 42), "in_a_row": count(11, 41), "took_ns": 900e3, "forecast_ns": 12.6e6,
				"needs": []object{need("order", "always"), need("shop", "optional"), need("user", "sometimes")}, "tree": []object{
					{"level": 0, "caller": "gateway", "method": "order.list", "times": 1, "start_ns": 40e3, "took_ns": 3e6, "code": "ok", "remote": true, "crosses": true},
					{"level": 1, "caller": "order", "method": "user.get", "times": 40, "start_ns": 300e3, "took_ns": 2.4e6, "code": "ok", "crosses": true, "site": "core/list.go:41"},
					{"level": 1, "caller": "order", "method": "shop.offers", "times": 1, "start_ns": 320e3, "took_ns": 500e3, "code": "unavailable", "parallel": true},
				}},
			{"route": "GET /shop/" + hostileMarkup, "requests": 1, "failing": true, "calls": count(1, 1), "in_a_row": count(1, 1), "took_ns": 4e9, "forecast_ns": 4e9,
				"needs": []object{need("shop", "always")}, "unseen": []string{"shop"}},
		},
	}
}

// TestMeterPage signs in on a real node, and checks the page's latency forecast for that request under other placements.
func TestMeterPage(t *testing.T) {
	t.Parallel()
	n := startNode(t, t.TempDir(), "metered")
	b := newTab(t, 1280, false)
	b.open(n.admin + "/console/#/meter")
	b.awaitText(".empty", "No request has been measured yet.")
	signUp(t, n)
	require.Equal(t, 401, int(n.post(t, "/orders", "", "{}")["status"].(float64)))
	b.tabTo("Refresh")
	b.press("\r")
	b.awaitText("tbody tr", "POST /orders 1 failed request 0 0 –")
	b.awaitText("tbody tr", "POST /sessions 1 request 1 1 user")
	b.saveScreenshot("meter-real")
	b.tabTo("POST /sessions")
	b.press("\r")
	b.awaitText(".time", "user.login from gateway")

	// change sets a form field, and waits until the page shows the matching command. It returns the selected placements, and whether
	// the call is local or remote.
	change := func(field, to, flags string) string {
		t.Helper()
		evalJS[any](b, fmt.Sprintf(`{ const e = document.querySelector('[name=%s]'); e.value = %q; e.dispatchEvent(new Event('change')) }`, field, to))
		b.awaitTrue(`typed => document.querySelector('.command code').innerText.includes(typed)`, "holon meter 'POST /sessions' "+flags+" --data-dir ")
		return evalJS[string](b, `[...document.querySelectorAll('select, .time td:last-child')].map(e => e.name ? e.name + ' ' + e.value : e.innerText).join('; ')`)
	}
	const long = `/^(9\.\d+|\d\d) s$/.test(document.querySelector('[data-name=forecast]').innerText)`
	require.Equal(t, "order alone; registry with gateway; user alone; remote", change("rtt", "9000", "--rtt 9000ms"))
	require.True(t, evalJS[bool](b, long), "the forecast includes the round trip")
	require.Equal(t, "order with user; registry with gateway; user with order; remote", change("user", "with order", "--apart order,user --rtt 9000ms"))
	b.saveScreenshot("meter-route")
	require.Equal(t, "order alone; registry with gateway; user with gateway; local", change("user", "with gateway", "--apart order --rtt 9000ms"))
	require.False(t, evalJS[bool](b, long))
	require.Equal(t, "order with gateway; registry with gateway; user with gateway; local", change("order", "with gateway", "--apart none --rtt 9000ms"))
	require.Empty(t, b.takeErrors())

	evalJS[any](b, "location.hash = '#/meter?apart=nobody'")
	b.awaitText(".refusal", `unknown module "nobody"`)
	b.tabTo("Reset")
	b.press("\r")
	b.awaitText("tbody", "POST /orders")
}
