package browser

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"
)

// entrance is the address that `holon console` prints for a node.
func entrance(t *testing.T, n *node) string {
	t.Helper()
	out := string(n.Run("console"))
	require.Contains(t, out, n.admin+"/console/#code=")
	for _, word := range strings.Fields(out) {
		if strings.HasPrefix(word, "http://") {
			return word
		}
	}
	require.Fail(t, "no address", out)
	return ""
}

// TestKeyboard retries what is parked with the keyboard alone.
func TestKeyboard(t *testing.T) {
	t.Parallel()
	answers := desks()
	answers["/nodes/b/events/retry"] = object{"count": 52}
	answers["/nodes/b/events/drop"] = object{"count": 52}
	s := invent(t, hundred(), answers)
	b := newTab(t, 1280, false)
	b.open(strings.Replace(entrance(t, s.behind), s.behind.admin, s.URL, 1))
	b.sees("#notice", "You can change things from here now.")
	require.NotContains(t, value[string](b, "location.href"), "code=")

	b.reach("Events")
	b.press(kb.Enter)
	b.sees("main h1", "Events")
	b.sees("main button", "Retry 52")
	b.reach("Retry 52")
	b.press(kb.Enter)
	b.sees("dialog", "Hand over 52 deliveries again?")
	b.sees("dialog", "holon events retry --subscriber user.orders --state parked")
	b.picture("retry")
	b.reach("Retry 52")
	b.press(kb.Enter)
	b.sees("dialog", "52 deliveries are due at once.")
	b.press(kb.Escape)
	b.gone("dialog")

	// What cannot be undone wants its number typed.
	b.reach("Drop")
	b.press(kb.Enter)
	b.sees("dialog", "Type 52 to go on")
	b.picture("drop")
	require.True(t, value[bool](b, "document.querySelector('dialog .main').disabled"))
	value[any](b, "document.querySelector('dialog input').focus()")
	b.press("52")
	b.press(kb.Enter)
	b.sees("dialog", "52 deliveries are dropped.")
	require.Equal(t, []string{
		`/nodes/b/events/retry {"subscriber":"user.orders","state":"parked"}`, `/nodes/b/events/drop {"subscriber":"user.orders","state":"parked"}`,
	}, s.orders())
	require.Empty(t, b.heard())
}

// TestSkipLink holds that the first link leads past the navigation, and to no other page.
func TestSkipLink(t *testing.T) {
	t.Parallel()
	b := newTab(t, 1280, false)
	b.open(plainNode(t).admin + "/console/#/nodes")
	b.reach("Skip to the page")
	b.press(kb.Enter)
	b.until("() => document.activeElement.id === 'main'")
	require.Equal(t, "#/nodes", value[string](b, "location.hash"))
}

// TestDropCountsAll holds that the number to type is all that will be dropped, also for a subscriber that hears two modules of one node.
func TestDropCountsAll(t *testing.T) {
	t.Parallel()
	s := invent(t, three(), object{"/events/cluster": object{"items": []object{}, "backlog": []object{
		{"node": "b", "module": "order", "subscriber": "clerk.books", "open": 0, "parked": 3},
		{"node": "b", "module": "user", "subscriber": "clerk.books", "open": 0, "parked": 4},
		{"node": "c", "module": "shop", "subscriber": "clerk.books", "open": 0, "parked": 10},
	}}})
	b := newTab(t, 1280, false)
	b.open(strings.Replace(entrance(t, s.behind), s.behind.admin, s.URL, 1))
	value[any](b, "location.hash = '#/events'")
	b.sees("main button:enabled", "Drop")
	b.reach("Drop")
	b.press(kb.Enter)
	b.sees("dialog", "Type 7 to go on")
}

// TestKey holds who may change something: the tab that `holon console` opened, the tabs beside it, and nobody after the node has ended.
func TestKey(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := startNode(t, dir, "keyed")
	only := newTab(t, 1280, false)
	only.open(n.admin + "/console/#/nodes?node=keyed")
	only.sees("main", "To change something, open this page with")
	require.True(t, value[bool](only, "[...document.querySelectorAll('main button')].find(b => b.innerText === 'Log at debug').disabled"))

	// The page is open already, so only its fragment changes.
	in := entrance(t, n)
	value[any](only, "location.hash = new URL('"+in+"').hash")
	only.sees("#notice", "You can change things from here now.")
	only.sees("main h1", "keyed")
	only.sees("main button:enabled", "Log at debug")
	value[any](only, "[...document.querySelectorAll('main button')].find(b => b.innerText === 'Log at debug').click()")
	value[any](only, "document.querySelector('dialog .main').click()")
	only.sees("dialog", "It logs at debug until")
	require.Contains(t, string(n.Run("log-level")), "logs at debug")

	// A request is sent as a client would send it, and its answer comes with its calls.
	value[any](only, "document.querySelector('dialog').close(); location.hash = '#/requests'")
	only.sees("main h2", "Try a request")
	value[any](only, "document.querySelector('.ask button').click()")
	only.sees("main pre", "200")
	only.sees("main", "It made no calls.")
	only.picture("try")

	second := newTab(t, 1280, false)
	second.open(n.admin + "/console/#/nodes?node=keyed")
	second.sees("main", "Log at info")
	second.sees("main button:enabled", "Drain")
	value[any](second, "[...document.querySelectorAll('main button')].find(b => b.innerText === 'Drain…').click()")
	second.sees("dialog", "order is ready on no other node")
	second.picture("drain")
	require.Empty(t, second.heard())

	// A code is good once, and the refusal says what to do.
	third := newTab(t, 1280, false)
	third.open(in)
	third.sees("#notice", "in a terminal on this machine: holon console")
}
