package browser

import (
	"fmt"
	"net/url"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// consolePages lists every page of the console, with a text that it must show for hundredNodeMap and adminResponses.
var consolePages = []struct{ name, address, selector, text string }{
	{"map", "", ".map", "96 nodes"},
	{"module", "?at=b%2Forder", "aside", "Called by"},
	{"requests", "requests", "main", "/orders"},
	{"request", "requests?trace_id=" + testTraceID, "main", "the longest self time in the request"},
	{"meter", "meter", "main", "calls user.get 40 times"},
	{"events", "events", "main", "Retry 52"},
	{"event", "events?id=" + testEventID, "main", "Caused by"},
	{"schedules", "schedules", "main", "order.expired"},
	{"flows", "flows", "main", "Parked because"},
	{"routes", "routes?asked=POST+/orders", "main:has(.answer p)", "breaker open"},
	{"try", "try?method=POST&path=/orders/{id}/cancel", "main", "Replace {id}"},
	{"modules", "modules", "main", "order.place"},
	{"search", "search?text=order", "main", "user.orders subscriber of order.created"},
	{"services", "services", "main", "1 of 2 work"},
	{"service", "services?name=shop", "aside", "Why is it not ready?"},
	{"nodes", "nodes", "main", "node-096"},
	{"node", "nodes?node=b", "main", "Writes waiting"},
}

// TestPages opens each page with a hundred nodes and with hostile names, in both themes and two widths. It checks for script errors,
// accessibility violations, injected markup, overflow, and requests to other hosts.
func TestPages(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := startFakeAdmin(t, hundredNodeMap(), adminResponses())
	axe, err := os.ReadFile("testdata/axe-core/axe.min.js")
	require.NoError(t, err)
	for i, screen := range []struct {
		name  string
		width int64
		dark  bool
	}{{"light-wide", 1280, false}, {"dark-small", 390, true}, {"dark-wide", 1280, true}, {"light-small", 390, false}} {
		if i >= 2 && !testenv.Proving() && os.Getenv("HOLON_PICTURES") == "" {
			break // the first two already cover both themes and both widths
		}
		t.Run(screen.name, func(t *testing.T) {
			b := newTab(t, screen.width, screen.dark)
			b.open(s.URL + "/console/")
			evalJS[any](b, string(axe)+"; 0")
			for _, p := range consolePages {
				evalJS[any](b, fmt.Sprintf("location.hash = '#/%s'", p.address))
				b.awaitText(p.selector, p.text)
				b.saveScreenshot(p.name + "-" + screen.name)
				require.Empty(t, b.takeErrors(), p.name)
				require.Empty(t, evalJS[[]string](b, accessibilityViolationsJS), p.name)
				// Markup from clients must appear as text, and create no elements.
				require.Zero(t, evalJS[int](b, "document.querySelectorAll('main img, main script, main b').length - document.querySelectorAll('.legend b').length"), p.name)
				require.LessOrEqual(t, evalJS[int](b, "document.documentElement.scrollWidth - innerWidth"), 0, "%s is wider than the screen", p.name)
			}
			own, err := url.Parse(s.URL)
			require.NoError(t, err)
			require.Equal(t, map[string]bool{own.Host: true}, b.requestedHosts())
		})
	}
}

// accessibilityViolationsJS is a script that lists the violations of WCAG 2 A and AA that axe finds.
const accessibilityViolationsJS = `axe.run(document, {runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa']}).then(r => r.violations.flatMap(v =>
	v.nodes.map(n => v.id + ': ' + n.target.join(' ') + ' ' + n.failureSummary)))`
