package browser

import (
	"os"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// TestDemo opens the console at the address that `holon demo` prints, and checks that it shows the demo's nodes, traffic and
// requests.
func TestDemo(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	cmd := holonProgram(t).Command("demo")
	cmd.Env = append(cmd.Env, "TMPDIR="+t.TempDir())
	demo := nodetest.StartProcess(t, cmd)
	address := demo.AwaitOutputMatch(`(http://\S+/console/#code=\S+)\s`)[1]

	b := newTab(t, 1280, false)
	b.open(address)
	b.awaitText("#notice", "You can change things from here now.")
	b.do(chromedp.Click("#notice button"))
	b.awaitAbsent("#notice button")
	b.awaitText(".verdict", "All is well.")
	for _, name := range []string{"edge", "order", "user"} {
		b.awaitText(".map", name)
	}
	b.awaitText("aside", "gateway → order")
	// An event leads to the request that has published it. The script starts again if newer requests have replaced that request.
	b.awaitTrue(`() => {
		const link = document.querySelector('main a[href*="trace_id="]') ?? document.querySelector('main td a[href*="events?id="]')
		if (document.querySelector('.sql-step') && document.querySelector('.attempt-step')) return true
		if (location.hash.includes('trace_id=') && !document.querySelector('.empty')) return false
		location.hash = link?.getAttribute('href') ?? '#/events'
	}`)
	b.saveScreenshot("demo-request")
	evalJS[any](b, "location.hash = '#/requests'")
	b.awaitText("main tr", "POST /orders 201")
	b.saveScreenshot("demo-requests")
	require.Empty(t, b.takeErrors())
	demo.Signal(os.Interrupt)
	demo.AwaitOutput("none lost, none doubled")
	require.Zero(t, demo.Wait())
}
