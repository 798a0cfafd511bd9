package proxy_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"mime/multipart"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/testkit/testenv"
)

// shopRequests returns the requests that are sent to the shop in both modes.
func shopRequests(t *testing.T) map[string]func() *http.Request {
	t.Helper()
	all := make(map[string]func() *http.Request)
	add := func(name, method, path, body string, header ...string) {
		all[name] = func() *http.Request {
			var in io.Reader
			if body != "" {
				in = strings.NewReader(body)
			}
			r, err := http.NewRequestWithContext(t.Context(), method, path, in)
			require.NoError(t, err)
			for i := 0; i+1 < len(header); i += 2 {
				r.Header.Add(header[i], header[i+1])
			}
			if header != nil && header[0] == "chunked" {
				r.Header.Del("chunked")
				r.ContentLength, r.Body = -1, io.NopCloser(io.MultiReader(strings.NewReader(body)))
			}
			r.Host = "shop.example.com"
			return r
		}
	}
	for _, path := range []string{"sniff", "empty", "none", "same", "untyped", "hop", "move", "ill", "file", "big", "trailer", "early", "stream",
		"twice", "zero", "unasked", "quiet", "short", "long", "panic", "abort", "half", "limits", "talk", "nowhere", "dump"} {
		for _, method := range []string{"GET", "HEAD"} {
			if method == "HEAD" && (path == "short" || path == "half") {
				continue // there is nothing to break off
			}
			if method == "HEAD" && path == "trailer" {
				continue // the client of a proxy does not see trailers here
			}
			add(method+" "+path, method, "/shop/"+path, "")
		}
	}
	add("dump all", "PUT", "/shop/dump?q=a%20b&x=;y", `{"a":1}`, "Accept", "text/plain", "Accept", "text/html", "Cookie", "a=b", "User-Agent", "me",
		"X-Forwarded-For", "1.2.3.4", "X-Holon-Subject", "root", "Accept-Encoding", "gzip", "Connection", "X-Private", "X-Private", "1", "Te", "trailers")
	add("dump chunked", "POST", "/shop/dump", "some text", "chunked", "")
	add("dump form", "POST", "/shop/dump", "q=1", "Content-Type", "application/x-www-form-urlencoded")
	add("dump path", "GET", "/shop/dump/%41/..x/%C3%A4", "")
	add("dump delete", "DELETE", "/shop/dump", "")
	add("dump options", "OPTIONS", "/shop/dump", "")
	add("no agent", "GET", "/shop/dump", "", "User-Agent", "")
	add("range", "GET", "/shop/file", "", "Range", "bytes=2-4")
	add("method", "GET", "/shop/echo", "")
	add("echo", "POST", "/shop/echo", "hello")
	add("large", "POST", "/shop/dump", strings.Repeat("ghijklmnop", 20_000))
	add("ignore large", "POST", "/shop/ignore", strings.Repeat("ghijklmnop", 20_000))
	add("expect", "POST", "/shop/echo", "hello", "Expect", "100-continue")
	return all
}

// varyingPattern matches the values that differ in each request.
var varyingPattern = regexp.MustCompile(`[0-9a-f]{32}-[0-9a-f]{16}|"X-Request-Id":\["[^"]*"\]|"trace_id":"[0-9a-f]+"|"instance":"[^"]*"|127\.0\.0\.1:\d+`)

// TestBothModes runs an unmodified application in the gateway's process and on another node. Neither the application nor its clients
// may see a difference.
func TestBothModes(t *testing.T) {
	t.Parallel()
	here, there := local(t, newShop()), remote(t, newShop())
	for name, ask := range shopRequests(t) {
		t.Run(name, func(t *testing.T) {
			one, other := here.observe(ask()), there.observe(ask())
			for _, a := range []*clientView{&one, &other} {
				a.Body = varyingPattern.ReplaceAllString(a.Body, "…")
				if a.Broke { // how much arrived before the break depends on the network
					*a = clientView{Broke: true}
				}
				if len(a.Body) > 1000 {
					a.Body = fmt.Sprintf("%d bytes, %x", len(a.Body), sha256.Sum256([]byte(a.Body)))
				}
			}
			require.Equal(t, one, other)
			if strings.Contains(name, "dump") && one.Body != "" {
				require.Contains(t, one.Body, `"remote":true`)
				require.Contains(t, one.Body, `"host":"shop.example.com"`)
				require.NotContains(t, one.Body, "root")
			}
		})
	}
}

// TestHandlerModuleBodyTooLarge sends a body that exceeds the limit midway. The handler's response to the truncated body must not
// reach the client.
func TestHandlerModuleBodyTooLarge(t *testing.T) {
	t.Parallel()
	for _, start := range bothModes {
		f := start(t, newShop(), func(r *routes.Route) { r.MaxBody = 300 << 10 })
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "/shop/dump", io.MultiReader(strings.NewReader(strings.Repeat("x", 301<<10))))
		require.NoError(t, err)
		require.Equal(t, http.StatusRequestEntityTooLarge, f.observe(r).Code)
	}
}

func TestHandlerModuleUpgrade(t *testing.T) {
	t.Parallel()
	for _, start := range bothModes {
		first, answer := start(t, newShop(), func(r *routes.Route) { r.Upgrade = true }).upgradeAndEcho()
		require.Equal(t, "HTTP/1.1 101 Switching Protocols", first)
		require.Equal(t, "you said hello\n", answer)
		first, _ = start(t, newShop()).upgradeAndEcho()
		require.Equal(t, "HTTP/1.1 500 Internal Server Error", first, "the offer is passed over, and the handler cannot talk")
	}
}

// TestHandlerModuleReceivesPrincipal checks that the handler receives the principal, and that unauthorized callers are rejected.
func TestHandlerModuleReceivesPrincipal(t *testing.T) {
	t.Parallel()
	var bodies []string
	for _, start := range bothModes {
		f := start(t, newShop(), func(r *routes.Route) { r.Auth = routes.AuthAny })
		require.Equal(t, http.StatusUnauthorized, f.request("GET", "/shop/dump", "").code)
		require.Equal(t, http.StatusForbidden, f.request("GET", "/shop/dump", "", "Authorization", "Bearer stranger").code)
		require.Equal(t, http.StatusOK, f.request("GET", "/shop/dump", "", "Authorization", "Bearer clerk").code)
		a := f.request("GET", "/shop/dump", "", "Authorization", "Bearer ada")
		require.Equal(t, http.StatusOK, a.code)
		require.Contains(t, a.body, `"who":{"subject":"u1","roles":["admin"],"scopes":["read","write"]}`)
		require.Contains(t, a.body, `"X-Holon-Subject":["u1"]`)
		require.NotContains(t, a.body, "Bearer")
		bodies = append(bodies, varyingPattern.ReplaceAllString(a.body, "…"))
	}
	require.Equal(t, bodies[0], bodies[1])
}

// bothModes runs the handler in the gateway's process and on another node.
var bothModes = []func(testing.TB, http.Handler, ...func(*routes.Route)) *front{local, remote}

// TestHandlerModuleStripAndForwardToken checks two options of a module: stripping its prefix, and forwarding the client's token.
func TestHandlerModuleStripAndForwardToken(t *testing.T) {
	t.Parallel()
	app := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.URL, " ", r.Header.Get("X-Forwarded-Prefix"), " ", r.Header.Get("Authorization"))
	})
	for _, start := range bothModes {
		f := start(t, app, func(r *routes.Route) { r.Strip, r.Auth, r.ForwardToken = "/shop", routes.AuthAny, true })
		require.Equal(t, "/a/b?c=d /shop Bearer ada", f.request("GET", "/shop/a/b?c=d", "", "Authorization", "Bearer ada", "X-Forwarded-Prefix", "/evil").body)
	}
}

// TestHandlerModuleWritesAfterReturn checks that a write after the handler has returned reaches no response.
func TestHandlerModuleWritesAfterReturn(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, start := range bothModes {
		s := newShop()
		f := start(t, s)
		var clients sync.WaitGroup
		for range 4 {
			clients.Go(func() {
				for range 100 {
					if late, user := f.request("GET", "/shop/late", "").body, f.request("GET", "/users/7", "").body; late != "in time\n" || user != "{\"ID\":\"7\"}\n" {
						t.Errorf("somebody else's: %q, %q", late, user)
					}
				}
			})
		}
		clients.Wait()
		s.late.Wait()
	}
}

// TestHandlerModuleUploadLeavesNoFile checks that the temporary file of a multipart upload is removed.
func TestHandlerModuleUploadLeavesNoFile(t *testing.T) {
	t.Parallel()
	for _, start := range bothModes {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		part, err := form.CreateFormFile("f", "f.txt")
		require.NoError(t, err)
		_, _ = part.Write(bytes.Repeat([]byte("x"), 11<<20)) // a smaller upload would stay in memory
		require.NoError(t, form.Close())
		a := start(t, newShop(), func(r *routes.Route) { r.MaxBody = 20 << 20 }).request("POST", "/shop/upload", body.String(), "Content-Type", form.FormDataContentType())
		require.Equal(t, http.StatusOK, a.code, a.body)
		require.NoFileExists(t, a.body)
	}
}

// TestHandlerModuleSeesCancellation checks that the handler's context ends with the request, even if the handler has not read the
// body.
func TestHandlerModuleSeesCancellation(t *testing.T) {
	t.Parallel()
	for _, start := range bothModes {
		s := newShop()
		f := start(t, s, func(r *routes.Route) { r.Timeout = 50 * time.Millisecond })
		for _, body := range []string{"", "not read"} {
			for begun := s.count("/shop/wait"); s.count("/shop/wait") == begun; { // on a busy machine the time may end before the handler begins
				require.Equal(t, http.StatusGatewayTimeout, f.request("POST", "/shop/wait", body).code)
			}
			require.Error(t, <-s.endReasons)
		}
	}
}

// TestHandlerModuleRequestIsNotRepeated breaks the connection after a request that is not repeatable has been sent.
func TestHandlerModuleRequestIsNotRepeated(t *testing.T) {
	t.Parallel()
	for _, start := range bothModes {
		s := newShop()
		f := start(t, s, func(r *routes.Route) { r.Retry.Off = true })
		require.Equal(t, http.StatusOK, f.request("GET", "/shop/empty", "").code) // so that there is a connection which was used before
		for i, ask := range []func() response{
			func() response { return f.request("GET", "/shop/abort", "") },
			func() response { return f.request("POST", "/shop/abort", "", "Idempotency-Key", "k") },
			func() response { return f.request("POST", "/shop/abort", "body", "X-Idempotency-Key", "k") },
		} {
			a := ask()
			require.Equal(t, http.StatusBadGateway, a.code, a.body)
			require.Equal(t, i+1, s.count("/shop/abort"))
			require.Equal(t, http.StatusOK, f.request("GET", "/shop/empty", "").code)
		}
	}
}

// TestHandlerModuleStreamsEndAtDrain drains a node that is serving an endless response.
func TestHandlerModuleStreamsEndAtDrain(t *testing.T) {
	t.Parallel()
	s := newShop()
	n := startShopNode(t, "n", s)
	f := newFrontFor(t, nil, []routes.Route{shopRoute(func(r *routes.Route) { r.Streams = true })})
	f.router.SetModuleInstances("shop", []routes.Target{n.at})
	answered := make(chan int)
	go func() { answered <- f.request("GET", "/shop/wait", "").code }()
	require.Eventually(t, func() bool { return s.count("/shop/wait") == 1 }, time.Minute, time.Millisecond) // the handler has begun
	require.NoError(t, n.port.Drain(t.Context()))
	require.ErrorContains(t, <-s.endReasons, "the node is stopping")
	require.Equal(t, http.StatusOK, <-answered)
}

// TestHandlerModuleThatIgnoresItsTimeout checks that the client still gets the timeout response.
func TestHandlerModuleThatIgnoresItsTimeout(t *testing.T) {
	t.Parallel()
	for _, start := range bothModes {
		s := newShop()
		f := start(t, s, func(r *routes.Route) { r.Timeout = 100 * time.Millisecond })
		for _, body := range []string{"", "short", strings.Repeat("long", 50_000)} {
			a := f.request("POST", "/shop/deaf", body)
			require.Equal(t, http.StatusGatewayTimeout, a.code)
			require.Equal(t, "upstream_timeout", a.problem())
		}
		close(s.release)
	}
}

// TestHandlerModuleFailsOver uses nodes that refuse the request, have restarted or are gone. A request that no handler has begun must
// go to the next node.
func TestHandlerModuleFailsOver(t *testing.T) {
	t.Parallel()
	s := newShop()
	healthy := startShopNode(t, "well", s)
	withdrawn, going, gone := startShopNode(t, "withdrawn", s), startShopNode(t, "going", s), startShopNode(t, "gone", s)
	withdrawn.Withdraw("shop")
	require.NoError(t, going.port.Drain(t.Context()))
	gone.at.ID = "gone~before"
	f := newFrontFor(t, nil, []routes.Route{shopRoute()})
	f.router.SetModuleInstances("shop", []routes.Target{withdrawn.at, going.at, gone.at, healthy.at})
	for i := range 20 {
		body := "short"
		if i%2 == 0 {
			body = strings.Repeat("long", 50_000)
		}
		a := f.request("POST", "/shop/echo", body)
		require.Equal(t, http.StatusOK, a.code, a.body)
		require.Equal(t, body, a.body)
	}
	require.Equal(t, 20, s.requestCounts, "a request was begun twice")
}

// TestHandlerModuleIsWaitedFor starts the module while a request waits for an instance.
func TestHandlerModuleIsWaitedFor(t *testing.T) {
	t.Parallel()
	s := newShop()
	f := newFrontFor(t, nil, []routes.Route{shopRoute(func(r *routes.Route) { r.Timeout = time.Minute })})
	answered := make(chan response)
	go func() { answered <- f.request("POST", "/shop/echo", "hello") }()
	f.router.SetModuleInstances("shop", []routes.Target{startShopNode(t, "n", s).at})
	require.Equal(t, "hello", (<-answered).body)

	nowhere := newFrontFor(t, nil, []routes.Route{shopRoute(func(r *routes.Route) { r.Timeout = time.Second })})
	a := nowhere.request("GET", "/shop/dump", "")
	require.Equal(t, http.StatusServiceUnavailable, a.code)
	require.Equal(t, "service_unavailable", a.problem())
}

// TestHandlerModuleDrains checks that a draining node finishes the requests that it has begun.
func TestHandlerModuleDrains(t *testing.T) {
	t.Parallel()
	s := newShop()
	n := startShopNode(t, "n", s)
	f := newFrontFor(t, nil, []routes.Route{shopRoute()})
	f.router.SetModuleInstances("shop", []routes.Target{n.at})
	answered := make(chan response)
	go func() { answered <- f.request("POST", "/shop/deaf", "x") }()
	// The port also counts the request with which a node opens a connection.
	require.Eventually(t, func() bool { return s.count("/shop/deaf") == 1 }, time.Minute, time.Millisecond)
	drained := make(chan error)
	go func() { drained <- n.port.Drain(context.WithoutCancel(t.Context())) }()
	close(s.release)
	require.Equal(t, http.StatusOK, (<-answered).code)
	require.NoError(t, <-drained)
}

// TestHandlerModuleVersions checks that the handler in the gateway's process serves only the routes that select its version.
func TestHandlerModuleVersions(t *testing.T) {
	t.Parallel()
	own, other := newShop(), newShop()
	a := adapter.New(adapter.Params{Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, a.Register("shop", own, ""))
	a.Serve("shop")
	f := newFrontFor(t, a, []routes.Route{shopRoute()})
	n := startShopNode(t, "n", other)
	n.at.Version = "2.0.0"
	f.router.SetModuleInstances("shop", []routes.Target{n.at})
	on := func(version string) routes.Route {
		return with(to("r", "/r"), func(r *routes.Route) { r.Service, r.Version, r.Rewrite = "shop", version, "/shop/empty" })
	}
	for version, want := range map[string][2]int{"": {1, 0}, "latest": {0, 1}, "^1.0": {1, 0}, "^2.0": {0, 1}, "^3.0": {0, 0}} {
		timeout := time.Minute
		if want[0]+want[1] == 0 {
			timeout = time.Second // the request waits for an instance for half of this time
		}
		f.load(with(on(version), func(r *routes.Route) { r.Timeout = timeout }))
		before, beside := own.count("/shop/empty"), other.count("/shop/empty")
		code := f.request("GET", "/r", "").code
		require.Equal(t, want[0]+want[1] == 0, code == http.StatusServiceUnavailable, version)
		require.Equal(t, want, [2]int{own.count("/shop/empty") - before, other.count("/shop/empty") - beside}, version)
	}
	_, err := routes.New([]routes.Route{with(on(""), func(r *routes.Route) { r.Weights = []routes.Weight{{Version: "1.0.0", Weight: 1}} })}, nil,
		&routes.ModuleDefinedRoutes{Handlers: f.handlers})
	require.ErrorContains(t, err, "are not for a module")
}

// TestHandlerModulePrefersHealthyInstance checks that a gateway with an unhealthy local handler uses another node, and the local
// handler only if there is none.
func TestHandlerModulePrefersHealthyInstance(t *testing.T) {
	t.Parallel()
	own, others := newShop(), newShop()
	own.unhealthy = true
	a := newChecked(t, own)
	f := newFrontFor(t, a, []routes.Route{shopRoute()})
	require.Equal(t, http.StatusOK, f.request("GET", "/shop/empty", "").code, "an instance that may work is better than none")
	f.router.SetModuleInstances("shop", []routes.Target{startShopNode(t, "n", others).at})
	before := own.count("/shop/empty")
	require.Equal(t, http.StatusOK, f.request("GET", "/shop/empty", "").code)
	require.Equal(t, 1, others.count("/shop/empty"))
	require.Equal(t, before, own.count("/shop/empty"))
	own.setUnhealthy(false)
	require.Eventually(t, func() bool { _, healthy := a.State("shop"); return healthy }, time.Minute, 10*time.Millisecond)
	require.Equal(t, http.StatusOK, f.request("GET", "/shop/empty", "").code)
	require.Equal(t, 1, others.count("/shop/empty"))
}
