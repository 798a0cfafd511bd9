package browser

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// cookiePage follows the section "Cookies" of docs/http.md: after a 401, call refreshes the session and repeats the request. The calls
// bypass the HTTP cache, which would make requests for the same URL wait for each other.
const cookiePage = `<!DOCTYPE html><main><p></p></main><script>
	const send = (method, path, body) =>
		fetch(path, {method, body, cache: 'no-store', headers: body && {'Content-Type': 'application/json'}}).then(r => r.status)
	async function call() {
		const statuses = [await send('GET', '/sessions')]
		if (statuses[0] === 401) statuses.push(await send('POST', '/sessions/refresh'), await send('GET', '/sessions'))
		return statuses
	}</script>`

// TestConcurrentCookieRefreshes checks that a page keeps its session when six calls find the access cookie expired at the same time. Each
// call refreshes, and on a slow network the refreshes overtake each other. The page cannot prevent that, because the browser chooses
// which cookie a request carries.
func TestConcurrentCookieRefreshes(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	const browsers = 4
	triesPerBrowser := 5
	if testenv.Proving() {
		triesPerBrowser = 50
	}
	n := &node{Node: nodetest.Build(t, "cmd/systemtest/testdata/cookieprogram").StartWithoutWaiting(t, t.TempDir())}
	n.AwaitReady()
	for i := range uint64(browsers) {
		t.Run(fmt.Sprint("seed ", i), func(t *testing.T) {
			t.Parallel()
			site := startSlowProxy(t, n.URL, i)
			b := newTab(t, 800, false, chromedp.WithNewBrowserContext()) // has its own cookies and connections
			b.open(site + "/page")
			credentials := fmt.Sprintf(`"email":"ada%d@example.com","password":"correct horse"`, i)
			account := n.post(t, "/users", "", `{"name":"Ada",`+credentials+`}`)
			require.Contains(t, account, "id")

			for try := range triesPerBrowser {
				// The first refresh after a sign-in replaces the refresh token, as does the first refresh after a long pause.
				require.Equal(t, http.StatusCreated, b.send("POST", "/sessions", "{"+credentials+"}"))
				callCDP(b, network.DeleteCookies, network.DeleteCookiesParams{Name: "session", URL: site})
				calls := evalJS[[][]int](b, "Promise.all(Array.from({length: 6}, call))")
				require.Equal(t, http.StatusUnauthorized, calls[0][0], "the access cookie is still there")
				// The test goes on after a failure, so that its output shows how frequent the fault is.
				if slices.ContainsFunc(calls, func(statuses []int) bool { return statuses[len(statuses)-1] != http.StatusOK }) {
					t.Errorf("try %d: a call failed: %v", try, calls)
				}
				// Only a refresh shows that the session is alive: an ended session's access token works for a few more seconds.
				if evalJS[int](b, "send('POST', '/sessions/refresh')") != http.StatusOK {
					t.Errorf("try %d: the session was lost: %v", try, calls)
				}
			}

			require.Equal(t, http.StatusOK, b.send("POST", "/sessions/refresh", "{}"), "a refresh with an empty object uses the cookie")
			require.ElementsMatch(t, []string{"session", "session_refresh", "holon_device"}, b.cookieNames())
			require.Equal(t, http.StatusNoContent, evalJS[int](b, fmt.Sprintf("send('DELETE', '/users/%s')", account["id"])))
			require.Equal(t, []string{"holon_device"}, b.cookieNames(), "deleting the account clears the session's cookies")
		})
	}
}

// send makes a request with a JSON body from cookiePage, and returns the response's status.
func (b *tab) send(method, path, body string) int {
	b.t.Helper()
	return evalJS[int](b, fmt.Sprintf("send(%q, %q, %q)", method, path, body))
}

// cookieNames returns the names of the page's cookies.
func (b *tab) cookieNames() (names []string) {
	b.t.Helper()
	for _, cookie := range callCDP(b, network.GetCookies, network.GetCookiesParams{}).Cookies {
		names = append(names, cookie.Name)
	}
	return names
}

// startSlowProxy starts an HTTP/1.1 proxy in front of the gateway, and returns the proxy's URL. The proxy delays each request and each
// response by 20 to 120 ms. It serves cookiePage at /page.
func startSlowProxy(t *testing.T, gatewayURL string, seed uint64) string {
	t.Helper()
	gateway, err := url.Parse(gatewayURL)
	require.NoError(t, err)
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 0))
	delay := func(r *http.Request) {
		mu.Lock()
		timer := time.NewTimer(time.Duration(20+random.IntN(101)) * time.Millisecond)
		mu.Unlock()
		select {
		case <-timer.C:
		case <-r.Context().Done():
		}
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/page", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, cookiePage) })
	mux.Handle("/", &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			delay(r.In)
			r.SetURL(gateway)
			r.Out.Host = r.In.Host // the gateway compares the host with the page's origin
		},
		ModifyResponse: func(response *http.Response) error {
			delay(response.Request)
			return nil
		},
	})
	proxy := httptest.NewServer(mux)
	t.Cleanup(proxy.Close)
	return proxy.URL
}
