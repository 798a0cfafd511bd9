package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestOtherOriginsAreRefused checks that a page from another local port can link to the console, but cannot read from it, post to it
// or frame it.
func TestOtherOriginsAreRefused(t *testing.T) {
	t.Parallel()
	at := startPlainNode(t).admin
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		fmt.Fprintf(w, `<main><a href="%s/console/">the console</a><iframe src="%[1]s/console/?framed"></iframe></main>`, at)
	}))
	defer other.Close()
	b := newTab(t, 1280, false)
	b.open(other.URL)
	require.Equal(t, "refused", evalJS[string](b, fmt.Sprintf(`fetch('%s/status').then(() => 'read', () => 'refused')`, at)))
	evalJS[any](b, fmt.Sprintf(`fetch('%s/log-level', {method: 'POST', mode: 'no-cors', body: '{"level":"debug"}'}).then(() => 0)`, at))
	for _, path := range []string{"/status", "/log-level", "/console/?framed"} {
		require.Equal(t, int64(http.StatusForbidden), b.awaitStatus(at+path), path)
	}
	evalJS[any](b, "document.querySelector('a').click()")
	b.awaitText(".map", "gateway")
	require.Equal(t, at+"/console/", evalJS[string](b, "location.href.split('#')[0]"))
}

// TestCommandsAreQuoted checks that text from a request or a link is shell-quoted in the commands that the page offers for copying.
func TestCommandsAreQuoted(t *testing.T) {
	t.Parallel()
	n := startNode(t, t.TempDir(), "plain", "--keep-requests", "10")
	r, err := http.NewRequestWithContext(t.Context(), "A|B", n.URL+"/a;b", nil)
	require.NoError(t, err)
	r.Host = "elsewhere.example"
	response, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	b := newTab(t, 1280, false)
	b.open(consoleLoginURL(t, n))
	b.awaitText("#notice", "You can change things from here now.")
	b.followLinks("Requests", "A|B /***") // a list masks such a path, and the request's own page does not
	b.awaitText(".command", "curl -gi -X 'A|B' 'http://elsewhere.example/a;b' --connect-to ::"+n.HTTPAddr())
	evalJS[any](b, "location.hash = '#/services?name=a|b'")
	b.awaitText(".command", "holon why-not-ready 'a|b'")
}

// TestManyConsoles opens one console more than a node has live feeds for. All must show the map, and commands must still work.
func TestManyConsoles(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	n := startNode(t, t.TempDir(), "watched")
	for range 9 {
		b := newTab(t, 800, false, chromedp.WithNewBrowserContext()) // has its own connections, like a separate browser
		b.open(n.admin + "/console/")
		b.awaitText(".map", "gateway")
	}
	require.Contains(t, string(n.RunCommand("members")), "watched")
}

// TestHiddenTab checks that a hidden tab closes its feed, and opens it again when it becomes visible.
func TestHiddenTab(t *testing.T) {
	t.Parallel()
	s := startFakeAdmin(t, threeNodeMap(), nil)
	b := newTab(t, 1280, false)
	b.open(s.URL + "/console/")
	b.awaitText(".map", "gateway")
	feeds := func(n int) {
		require.Eventually(t, func() bool { return s.countFeeds() == n }, pageTimeout, pollInterval)
	}
	feeds(1)
	hide := func(hidden bool) {
		evalJS[any](b, fmt.Sprintf(`Object.defineProperty(document, 'hidden', {value: %t, configurable: true}); document.dispatchEvent(new Event('visibilitychange')); 0`, hidden))
	}
	hide(true)
	feeds(0)
	s.setMap(singleNodeMap())
	hide(false)
	feeds(1)
	b.awaitText(".map", "laptop")
	require.Empty(t, b.takeErrors())
}
