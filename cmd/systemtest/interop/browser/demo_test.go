package browser

import (
	"os"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/modulestest/testenv"
)

// The width of the README's screenshot, and its maximum size. Every reader of the README downloads it.
const (
	readmeWidth              = 1280
	maxReadmeScreenshotBytes = 150 << 10
)

// TestDemo opens the console at the address that `holon demo` prints, and checks that it shows the demo's nodes, traffic and
// requests. If HOLON_README_PICTURE names a file, as in `make picture`, the test saves a screenshot there.
func TestDemo(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	cmd := holonProgram(t).Command("demo")
	cmd.Env = append(cmd.Env, "TMPDIR="+t.TempDir())
	demo := nodetest.StartProcess(t, cmd)
	address := demo.AwaitOutputMatch(`(http://\S+/console/#code=\S+)\s`)[1]

	b := newTab(t, readmeWidth, false)
	b.open(address)
	b.awaitText("#notice", "You can change things from here now.")
	b.do(chromedp.Click("#notice button"))
	b.awaitAbsent("#notice button")
	b.awaitText(".verdict", "All is well.")
	for _, name := range []string{"edge", "order", "user"} {
		b.awaitText(".map", name)
	}
	b.awaitText("aside", "gateway → order")
	if into := os.Getenv("HOLON_README_PICTURE"); into != "" {
		require.NoError(t, os.WriteFile(into, b.readmeScreenshot(), 0o644))
	}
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

// readmeScreenshot waits until the page's chart has a minute of data, and returns a screenshot that is as tall as the content.
func (b *tab) readmeScreenshot() []byte {
	b.t.Helper()
	require.Eventually(b.t, func() bool {
		return evalJS[int](b, "document.querySelector('.spark polyline:last-child').points.numberOfItems") > 60
	}, 3*time.Minute, time.Second)
	height := evalJS[float64](b, "Math.max(...[...document.querySelectorAll('main *')].map(e => e.getBoundingClientRect().bottom))")
	b.do(chromedp.EmulateViewport(readmeWidth, int64(height)+24))
	raw := runAction(b, chromedp.FullScreenshot(100))
	require.Less(b.t, len(raw), maxReadmeScreenshotBytes)
	return raw
}
