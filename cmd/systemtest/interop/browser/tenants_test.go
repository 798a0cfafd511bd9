package browser

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// TestPagesTellTenantsApart gives two tenants, and work for all tenants, the same keys.
func TestPagesTellTenantsApart(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	program := nodetest.Build(t, "cmd/systemtest/testdata/billingprogram")
	program.Env = []string{"DISPLAY=", "WAYLAND_DISPLAY="}
	n := program.StartCluster(t, t.TempDir(), []string{"gateway,billing"}, "--keep-requests", "50")[0]
	for i, tenant := range []string{"acme", "globex", ""} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.URL+"/invoices/1001", nil)
		require.NoError(t, err)
		r.Header.Set("Org", tenant)
		response, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		n.AwaitOutputCount("a run of a flow is parked", i+1)
	}
	b := newTab(t, 1280, false)
	b.open(consoleLoginURL(t, &node{Node: n, admin: "http://" + n.Admin}))
	b.awaitText("#notice", "You can change things from here now.")
	axe, err := os.ReadFile("testdata/axe-core/axe.min.js")
	require.NoError(t, err)
	evalJS[any](b, string(axe)+"; 0")
	openPage := func(page string) {
		evalJS[any](b, "location.hash = '#/"+page+"'")
		b.awaitText("h1", strings.ToUpper(page[:1])+page[1:])
		b.awaitText("main tr", "tenant acme")
		b.awaitText("main tr", "tenant globex")
	}
	showOnlyGlobex := func() {
		b.submitField("tenant", "globex")
		b.awaitTrue("() => !document.querySelector('main').innerText.includes('tenant acme')")
		b.awaitText("main tr", "tenant globex")
	}
	confirm := func(button, command, done string) {
		b.tabTo(button)
		b.press(kb.Enter)
		b.awaitText("dialog", command)
		b.tabTo(button)
		b.press(kb.Enter)
		b.awaitText("dialog", done)
		b.press(kb.Escape)
		b.awaitAbsent("dialog")
	}

	for _, page := range []string{"events", "schedules", "flows", "requests"} {
		openPage(page)
		b.saveScreenshot("tenants-" + page)
		require.Empty(t, evalJS[[]string](b, accessibilityViolationsJS), page)
		showOnlyGlobex()
	}
	b.tabTo("POST /invoices/1001")
	b.press(kb.Enter)
	b.awaitText("h1", "tenant globex")
	b.awaitText(".timer-step", "tenant globex")
	b.saveScreenshot("tenants-timeline")

	openPage("flows")
	confirm("Drop", "flows drop --node n1 --no-tenant billing.collect 1001", "The run is dropped.") // the newest run is first
	showOnlyGlobex()
	confirm("Drop", "flows drop --node n1 --tenant globex billing.collect 1001", "The run is dropped.")
	openPage("schedules")
	showOnlyGlobex()
	confirm("Run now", "events due --now --node n1 --tenant globex billing.overdue 1001", "billing.overdue is published now.")
	require.Empty(t, b.takeErrors())
}

// TestActionsKeepToTheChosenTenant parks three events of south, and two of north.
func TestActionsKeepToTheChosenTenant(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	program := nodetest.Build(t, "cmd/systemtest/testdata/billingprogram")
	program.Env = []string{"DISPLAY=", "WAYLAND_DISPLAY="}
	n := program.StartCluster(t, t.TempDir(), []string{"gateway,billing"}, "--keep-requests", "50")[0]
	for _, invoice := range []string{"north/1", "north/2", "south/1", "south/2", "south/3"} {
		tenant, number, _ := strings.Cut(invoice, "/")
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.URL+"/invoices/"+number, nil)
		require.NoError(t, err)
		r.Host = tenant + ".billing.test"
		response, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
	}
	n.AwaitOutputCount("event parked", 5)
	b := newTab(t, 1280, false)
	b.open(consoleLoginURL(t, &node{Node: n, admin: "http://" + n.Admin}))
	b.awaitText("#notice", "You can change things from here now.")
	visit := func(page string) { evalJS[any](b, "location.hash = '#/"+page+"'") }
	activate := func(text string) {
		b.tabTo(text)
		b.press(kb.Enter)
	}

	visit("events?state=parked&tenant=south")
	b.awaitText("main code", "events retry --subscriber billing.letters --state parked --tenant south --node n1")
	activate("Retry 3")
	b.awaitText("dialog h2", "tenant south")
	activate("Retry 3")
	b.awaitText("dialog", "3 deliveries are due at once.")
	b.press(kb.Escape)
	b.awaitAbsent("dialog")
	n.AwaitOutputCount("event parked", 8)
	b.awaitText("main button", "Retry 3")
	b.saveScreenshot("tenants-subscribers")
	activate("Drop")
	b.awaitText("dialog", "events drop --subscriber billing.letters --state parked --tenant south --node n1")
	b.submitField("typed", "3")
	b.awaitText("dialog", "3 deliveries are dropped.")
	b.press(kb.Escape)
	b.awaitAbsent("dialog")
	visit("events?key=1")
	b.awaitText("main button", "Retry it")
	visit("events")
	b.awaitText("main button", "Retry 2")

	for page, link := range map[string]string{"events": "billing.letters", "flows": "billing.collect", "schedules": "billing.overdue"} {
		visit(page + "?tenant=south")
		b.awaitText("main a[href*='tenant=south']", link)
		b.awaitTrue("name => [...document.querySelectorAll('main a')].every(a => a.innerText !== name || a.hash.includes('tenant=south'))", link)
	}
	for _, page := range []string{"events", "flows", "schedules", "requests"} {
		visit(page + "?tenant=sou")
		b.awaitText("h1", strings.ToUpper(page[:1])+page[1:])
		b.awaitText("main .empty", "Check the tenant sou:")
	}
	visit("search?text=1")
	b.awaitText("main tr", "tenant north, led to")
	b.awaitText("main tr", "tenant south, led to")

	visit("requests?tenant=south")
	b.awaitText("main a", "POST /invoices/3")
	activate("POST /invoices/3")
	b.awaitText("main code", "Holon-Expect-Tenant: south")
	activate("Try a request to this path")
	b.awaitText("h1", "Try a request")
	activate("Send")
	b.awaitText("main [role=status]", "Status 200 tenant south")
	b.saveScreenshot("tenants-try")
	b.fillField("headers", "Holon-Expect-Tenant: south\nOrg: north")
	activate("Send")
	b.awaitText("main pre", "other_tenant")
	require.Empty(t, b.takeErrors())
}
