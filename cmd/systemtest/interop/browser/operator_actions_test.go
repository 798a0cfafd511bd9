package browser

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"
)

// consoleLoginURL returns the address, with its one-time code, that `holon console` prints for a node.
func consoleLoginURL(t *testing.T, n *node) string {
	t.Helper()
	out := string(n.RunCommand("console"))
	require.Contains(t, out, n.admin+"/console/#code=")
	for _, word := range strings.Fields(out) {
		if strings.HasPrefix(word, "http://") {
			return word
		}
	}
	require.Fail(t, "no address", out)
	return ""
}

// TestRetryAndDropByKeyboard retries and drops parked deliveries, and cancels a job, using only the keyboard.
func TestRetryAndDropByKeyboard(t *testing.T) {
	t.Parallel()
	responses := adminResponses()
	responses["/nodes/b/events/retry"] = object{"count": 52}
	responses["/nodes/b/events/drop"] = object{"count": 52}
	responses["/nodes/b/events/cancel"] = object{"count": 1}
	responses["/nodes/b/events/"+testEventID].(object)["deliveries"] = []object{{"subscriber": "mail.jobs", "state": "running"}}
	s := startFakeAdmin(t, hundredNodeMap(), responses)
	b := newTab(t, 1280, false)
	b.open(strings.Replace(consoleLoginURL(t, s.realNode), s.realNode.admin, s.URL, 1))
	b.awaitText("#notice", "You can change things from here now.")
	require.NotContains(t, evalJS[string](b, "location.href"), "code=")

	b.tabTo("Events")
	b.press(kb.Enter)
	b.awaitText("main h1", "Events")
	b.awaitText("main button", "Retry 52")
	b.tabTo("Retry 52")
	b.press(kb.Enter)
	b.awaitText("dialog", "Retry 52 deliveries?")
	b.awaitText("dialog", "holon events retry --subscriber user.orders --state parked")
	b.saveScreenshot("retry")
	b.tabTo("Retry 52")
	b.press(kb.Enter)
	b.awaitText("dialog", "52 deliveries are due at once.")
	b.press(kb.Escape)
	b.awaitAbsent("dialog")

	// A drop cannot be undone, so the user must type the number of deliveries.
	b.tabTo("Drop")
	b.press(kb.Enter)
	b.awaitText("dialog", "Type 52 to go on")
	b.saveScreenshot("drop")
	require.True(t, evalJS[bool](b, "document.querySelector('dialog .main').disabled"))
	evalJS[any](b, "document.querySelector('dialog input').focus()")
	b.press("52")
	b.press(kb.Enter)
	b.awaitText("dialog", "52 deliveries are dropped.")
	b.press(kb.Escape)
	b.awaitAbsent("dialog")

	evalJS[string](b, "location.hash = '#/events?id="+testEventID+"'")
	b.awaitText("main button", "End the job")
	b.tabTo("End the job")
	b.press(kb.Enter)
	b.awaitText("dialog", "holon events cancel "+testEventID+" --subscriber mail.jobs")
	b.tabTo("End the job")
	b.press(kb.Enter)
	b.awaitText("dialog", "The job is being canceled.")
	require.Equal(t, []string{
		`/nodes/b/events/retry {"subscriber":"user.orders","state":"parked"}`, `/nodes/b/events/drop {"subscriber":"user.orders","state":"parked"}`,
		`/nodes/b/events/cancel {"id":"` + testEventID + `","subscriber":"mail.jobs"}`,
	}, s.authorizedPosts())
	require.Empty(t, b.takeErrors())
}

// TestSkipLink checks that the first link moves the focus past the navigation, and stays on the same page.
func TestSkipLink(t *testing.T) {
	t.Parallel()
	b := newTab(t, 1280, false)
	b.open(startPlainNode(t).admin + "/console/#/nodes")
	b.tabTo("Skip to the page")
	b.press(kb.Enter)
	b.awaitTrue("() => document.activeElement.id === 'main'")
	require.Equal(t, "#/nodes", evalJS[string](b, "location.hash"))
}

// TestDropCountsAll checks that the number to type includes all deliveries that will be dropped. Here the subscriber has parked
// deliveries from two modules of one node.
func TestDropCountsAll(t *testing.T) {
	t.Parallel()
	s := startFakeAdmin(t, threeNodeMap(), object{"/events/cluster": object{"items": []object{}, "backlog": []object{
		{"node": "b", "module": "order", "subscriber": "clerk.books", "open": 0, "parked": 3},
		{"node": "b", "module": "user", "subscriber": "clerk.books", "open": 0, "parked": 4},
		{"node": "c", "module": "shop", "subscriber": "clerk.books", "open": 0, "parked": 10},
	}}})
	b := newTab(t, 1280, false)
	b.open(strings.Replace(consoleLoginURL(t, s.realNode), s.realNode.admin, s.URL, 1))
	evalJS[any](b, "location.hash = '#/events'")
	b.awaitText("main button:enabled", "Drop")
	b.tabTo("Drop")
	b.press(kb.Enter)
	b.awaitText("dialog", "Type 7 to go on")
}

// TestOnlyLoggedInTabsCanChange checks which tabs may make changes: the tab that used the code from `holon console`, and further tabs
// of that browser.
func TestOnlyLoggedInTabsCanChange(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := startNode(t, dir, "keyed")
	first := newTab(t, 1280, false)
	first.open(n.admin + "/console/#/nodes?node=keyed")
	first.awaitText("main", "To change something, open this page with")
	require.True(t, evalJS[bool](first, "[...document.querySelectorAll('main button')].find(b => b.innerText === 'Log at debug').disabled"))

	// The page is already open, so only the URL's fragment changes.
	loginURL := consoleLoginURL(t, n)
	evalJS[any](first, "location.hash = new URL('"+loginURL+"').hash")
	first.awaitText("#notice", "You can change things from here now.")
	first.awaitText("main h1", "keyed")
	first.awaitText("main button:enabled", "Log at debug")
	evalJS[any](first, "[...document.querySelectorAll('main button')].find(b => b.innerText === 'Log at debug').click()")
	evalJS[any](first, "document.querySelector('dialog .main').click()")
	first.awaitText("dialog", "It logs at debug until")
	require.Contains(t, string(n.RunCommand("log-level")), "logs at debug")

	second := newTab(t, 1280, false)
	second.open(n.admin + "/console/#/nodes?node=keyed")
	second.awaitText("main", "Log at info")
	second.awaitText("main button:enabled", "Drain")
	evalJS[any](second, "[...document.querySelectorAll('main button')].find(b => b.innerText === 'Drain…').click()")
	second.awaitText("dialog", "order is ready on no other node")
	second.saveScreenshot("drain")
	require.Empty(t, second.takeErrors())

	// A code is valid only once, and the error explains how to get a new one.
	third := newTab(t, 1280, false)
	third.open(loginURL)
	third.awaitText("#notice", "in a terminal on this machine:")
	third.awaitText("#notice .command", "holon console --node keyed")
}
