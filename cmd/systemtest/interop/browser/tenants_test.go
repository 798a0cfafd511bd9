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
