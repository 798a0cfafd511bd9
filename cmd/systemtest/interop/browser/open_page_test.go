package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestOpenPageStaysCurrent parks events while the page is open. The counts and the rows on the page must follow, even while the user is
// busy in the table. Only further rows wait behind a button.
func TestOpenPageStaysCurrent(t *testing.T) {
	t.Parallel()
	parked := func(count int) object {
		items := []object{}
		for i := count; i > 0; i-- {
			items = append(items, object{"node": "b", "id": fmt.Sprint(i), "topic": "order.created", "key": fmt.Sprint("key-", i),
				"time": time.Now(), "subscriber": "user.orders", "state": "parked", "attempts": count})
		}
		return object{"items": items, "backlog": []object{{"node": "b", "module": "order", "subscriber": "user.orders", "open": 0, "parked": count}}}
	}
	s := startFakeAdmin(t, threeNodeMap(), object{"/events/cluster": parked(0)})
	b := newTab(t, 1280, false)
	b.open(s.URL + "/console/#/events")
	b.awaitText(".empty", "No events yet.")
	// A page that becomes visible polls at once, so the test need not wait for the page's timer.
	const pollJS = "document.dispatchEvent(new Event('visibilitychange'))"

	s.setResponse("/events/cluster", parked(1))
	evalJS[any](b, pollJS)
	b.awaitText("[data-name=parked]", "1")
	b.awaitText("tbody tr", "key-1")

	b.tabTo("order.created")
	evalJS[any](b, "getSelection().selectAllChildren(document.activeElement)")
	s.setResponse("/events/cluster", parked(3))
	evalJS[any](b, pollJS)
	b.awaitText("[data-name=parked]", "3")
	b.awaitText("tbody tr", "3 attempts key-1")
	require.NotContains(t, evalJS[string](b, "document.body.innerText"), "key-3")
	require.Equal(t, "#/events?id=1 order.created", evalJS[string](b, "document.activeElement.hash + ' ' + getSelection()"))

	b.awaitText(".news", "2 new")
	evalJS[any](b, "document.querySelector('.news').click()")
	b.awaitText("tbody tr", "key-3")
	require.Empty(t, b.takeErrors())
}

// TestDocsFitAPhone checks that a phone lays out the page /docs at its own width.
func TestDocsFitAPhone(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	b := newTab(t, 390, false)
	b.do(chromedp.EmulateViewport(390, 900, chromedp.EmulateMobile), chromedp.Navigate(startPlainNode(t).URL+"/docs/"))
	b.awaitText(".opblock", "/orders")
	b.saveScreenshot("docs-small")
	require.Equal(t, 390, evalJS[int](b, "document.documentElement.scrollWidth"))
}
