package http2_test

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/go-chi/chi/v5/middleware"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/propagation"
	sdk "go.opentelemetry.io/otel/sdk/trace"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// describeRequest responds with everything that a handler can learn of its request.
func describeRequest(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	host, _, _ := strings.Cut(r.RemoteAddr, ":")
	fmt.Fprintf(w, "%s %q %#v\n%s %d.%d from %s to %s, close %v\n%q\n", r.Method, r.RequestURI, *r.URL, r.Proto, r.ProtoMajor, r.ProtoMinor, host, r.Host, r.Close, r.Header)
	fmt.Fprintf(w, "body %d %q %x %v, trailer %q\n", r.ContentLength, r.TransferEncoding, sha256.Sum256(body), err, r.Trailer)
	fmt.Fprintln(w, "TLS", r.TLS.Version, r.TLS.CipherSuite, r.TLS.NegotiatedProtocol, r.TLS.HandshakeComplete)
	for _, c := range r.TLS.PeerCertificates {
		fmt.Fprintln(w, "client", c.DNSNames)
	}
}

// serverTimeout is the read and write timeout of the servers whose handlers lift it.
const serverTimeout = 2 * time.Second

// pages are the handlers that each router serves beside describeRequest.
var pages = map[string]http.HandlerFunc{
	"/headers": func(w http.ResponseWriter, r *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "session", Value: "1", Secure: r.Header.Get("X-Forwarded-Proto") == "https"})
		w.Header().Set("X-Request-Id", "own")
		w.Header().Set("Access-Control-Allow-Origin", "*")
		http.Redirect(w, r, "http://"+r.Host+"/next", http.StatusSeeOther)
	},
	"/unread": func(http.ResponseWriter, *http.Request) {},
	"/html":   func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>guess the type") },
	"/file": func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "a.txt", time.Unix(1e9, 0), strings.NewReader(strings.Repeat("0123456789", 10_000)))
	},
	"/trailer": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "Sum")
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, http.NewResponseController(w).Flush())
		w.Header().Set("Sum", "7")
	},
	"/abort": func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "half")
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	},
	"/upgrade": func(w http.ResponseWriter, _ *http.Request) {
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhello")
			_ = conn.Close()
		}
	},
	"/sampler": func(w http.ResponseWriter, r *http.Request) {
		for _, root := range []sdk.Sampler{sdk.AlwaysSample(), sdk.NeverSample()} {
			ctx := propagation.TraceContext{}.Extract(r.Context(), propagation.HeaderCarrier(r.Header))
			_, span := sdk.NewTracerProvider(sdk.WithSampler(sdk.ParentBased(root))).Tracer("app").Start(ctx, "request")
			fmt.Fprintln(w, span.SpanContext().IsSampled())
			span.End()
		}
	},
}

// newApplication returns the same application on three routers. The request's host selects one.
func newApplication() http.Handler {
	mux, onChi, onGin := http.NewServeMux(), chi.NewRouter(), gin.New()
	onChi.Use(middleware.RealIP, middleware.Compress(1)) //nolint:staticcheck // applications use RealIP, so it must get their clients' headers
	for path, page := range pages {
		mux.Handle(path, page)
		onChi.Handle(path, page)
		onGin.Any(path, gin.WrapF(page))
	}
	mux.HandleFunc("/", describeRequest)
	onChi.HandleFunc("/*", describeRequest)
	onGin.NoRoute(func(c *gin.Context) { c.Header("Client", c.ClientIP()) }, gin.WrapF(describeRequest))
	onGin.GET("/stream", func(c *gin.Context) {
		c.Stream(func(io.Writer) bool { c.SSEvent("tick", 1); return false })
	})
	routers := map[string]http.Handler{"mux": mux, "chi": onChi, "gin": onGin}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { routers[r.Host].ServeHTTP(w, r) })
}

type sentRequest struct {
	method, target, body string
	header, trailer      http.Header
	onlyHTTP1            bool
}

var forgeableHeaders = http.Header{"X-Forwarded-Proto": {"https"}, "X-Forwarded-For": {"192.0.2.7"}, "X-Forwarded-User": {"ada"}, "X-Real-Ip": {"192.0.2.8"},
	"Forwarded": {"for=192.0.2.9"}, "X-Request-Id": {"from-proxy"}}

var sentRequests = []sentRequest{
	{target: "/"}, {target: "/health"}, {target: "/docs"}, {target: "/openapi.json"},
	{target: "/a%2Fb"}, {target: "/a//b"}, {target: "/a/../b"}, {target: "/a/%2e%2e/b"}, {target: `/a\b;c/{d}|%252F`}, {target: "/caf%E9/%00"}, {target: "/café"},
	{target: "/q?a=%zz;b&access_token=1"}, {target: "/q?"}, {target: "/" + strings.Repeat("u", 9000)},
	{target: "/proxy", header: forgeableHeaders}, {target: "/headers", header: forgeableHeaders},
	{target: "/user", header: http.Header{"Remote-User": {"ada"}, "X_user": {"bob"}, "Authorization": {"Basic YTpi"}, "Cookie": {"a=" + strings.Repeat("c", 70_000)}}},
	{target: "/odd", header: http.Header{"User-Agent": {""}, "Latin": {"caf\xe9"}, "Twice": {"1", "2"}, "Te": {"trailers"}, "Proxy-Authorization": {"x"}, "Traceparent": {"bad"}}},
	{target: "/close", header: http.Header{"Connection": {"close"}}, onlyHTTP1: true},
	{target: "/nginx", header: http.Header{"Connection": {"upgrade"}}, method: "POST", body: "nginx is often set up to send this header", onlyHTTP1: true},
	{target: "/upgrade", header: http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}, onlyHTTP1: true},
	{target: "/x", method: "TRACE"}, {target: "/x", method: "PROPFIND"}, {target: "/file", method: "HEAD"},
	{target: "/x", method: "OPTIONS", header: http.Header{"Origin": {"https://example.com"}, "Access-Control-Request-Method": {"PUT"}}},
	{target: "/x", method: "POST", body: "a=1", header: http.Header{"X-Http-Method-Override": {"DELETE"}}},
	{target: "/x", method: "PUT", body: strings.Repeat("b", 100_000), header: http.Header{"Expect": {"100-continue"}}},
	{target: "/x", method: "POST", body: "chunked", trailer: http.Header{"Sum": {"7"}}},
	{target: "/unread", method: "POST", body: "ignored"},
	{target: "/html"}, {target: "/file"}, {target: "/file", header: http.Header{"Range": {"bytes=5-14"}}}, {target: "/trailer"}, {target: "/stream"},
	{target: "/abort", onlyHTTP1: true},
	{target: "/sampler"}, {target: "/sampler", header: http.Header{"Traceparent": {"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}}},
}

// send returns all that the client sees of the response, apart from its date and how its end is marked.
func (s sentRequest) send(t *testing.T, client *http.Client, to *gateway, host string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), cmp.Or(s.method, "GET"), "https://"+to.addr, strings.NewReader(s.body))
	require.NoError(t, err)
	r.URL.Opaque, r.Host, r.Trailer = s.target, host, s.trailer
	if maps.Copy(r.Header, s.header); s.trailer != nil {
		r.ContentLength = -1
	}
	resp, err := client.Do(r)
	require.NoError(t, err, "%.40s", s.target)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.Header.Del("Date"); r.Method != http.MethodHead {
		resp.Header.Del("Content-Length")
	}
	return fmt.Sprintf("%d\n%q\n%s\n%q, broke off: %v", resp.StatusCode, resp.Header, body, resp.Trailer, err != nil)
}

func wrap(h http.Handler, asSent bool) modules.Option {
	return modules.Handler(modules.HTTP{Prefix: "/", Access: web.Public, AsSent: asSent, Handler: func() http.Handler { return h }})
}

func init() { gin.SetMode(gin.ReleaseMode) }

// TestWrappedApplicationEqualsTheBareOne sends the same requests to an application with and without holon.
func TestWrappedApplicationEqualsTheBareOne(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, split bool) {
		app := newApplication()
		bare, wrapped := startOwnServer(t, app, 0), startOwnServer(t, startEmbedded(t, split, gatewayfx.Options{}, wrap(app, true)).front, 0)
		for _, version := range []int{1, 2} {
			client := newClient(t, version)
			for _, router := range []string{"mux", "chi", "gin"} {
				for _, s := range sentRequests {
					if version == 1 || !s.onlyHTTP1 {
						t.Run(fmt.Sprintf("%d %s %s %.20s", version, router, s.method, s.target), func(t *testing.T) {
							require.Equal(t, s.send(t, client, bare, router), s.send(t, client, wrapped, router))
						})
					}
				}
			}
		}
		client := newClient(t, 1)
		large := sentRequest{method: "PUT", target: "/", body: strings.Repeat("b", 33<<20)}
		require.Equal(t, large.send(t, client, bare, "mux"), large.send(t, client, wrapped, "mux"))
		forged := sentRequest{target: "/", header: http.Header{"X-Holon-Subject": {"ada"}, "X_holon_roles": {"admin"}, "X-Holon-Original": {"oA=="}, "Upgrade": {"talk, h2c"}}}
		require.Equal(t, sentRequest{target: "/"}.send(t, client, bare, "mux"), forged.send(t, client, wrapped, "mux"))
	})
}

func TestHandlerWithoutAsSentKeepsItsProtection(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, split bool) {
		c, client := startEmbedded(t, split, gatewayfx.Options{}, wrap(newApplication(), false)), newClient(t, 2)
		seen := sentRequest{target: "/", header: forgeableHeaders}.send(t, client, c.public, "mux")
		require.NotRegexp(t, `192\.0\.2|"ada"|from-proxy|X-Holon`, seen)
		require.Regexp(t, `(?s)HTTP/2.0 2.0 .*TLS 772 \d+ h2 true`, seen)
		require.Contains(t, sentRequest{target: "/stream"}.send(t, client, c.public, "gin"), "event:tick")
		bidirectional := sentRequest{method: "POST", target: testService + "FullDuplexCall", header: http.Header{"Content-Type": {"application/connect+proto"}}}
		require.Contains(t, bidirectional.send(t, client, c.public, "mux"), "list it in GRPC")
	})
}

// lateBody is a request body that ends after the server's timeout.
type lateBody struct{}

func (lateBody) Read([]byte) (int, error) {
	<-time.After(serverTimeout * 3 / 2)
	return 0, io.EOF
}

func TestHandlerLiftsTheServersDeadlines(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	app := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var lifted []error
		if c := http.NewResponseController(w); r.URL.Path != "/keep" {
			lifted = []error{c.SetReadDeadline(time.Time{}), c.SetWriteDeadline(time.Time{})}
		}
		w.Header().Add("Vary", "Inner")
		n, err := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, lifted, n, err)
	})
	inBothModes(t, func(t *testing.T, split bool) {
		tests := make(map[string]func(*testing.T))
		for _, asSent := range []bool{true, false} {
			node := startEmbedded(t, split, gatewayfx.Options{}, wrap(app, asSent)).front
			server := startOwnServer(t, middleware.SetHeader("Vary", "Outer")(node), serverTimeout)
			for _, version := range []int{1, 2} {
				for path, mediaType := range map[string]string{"/lift": "text/plain", "/lift/call": "application/grpc-web", "/keep": "text/plain"} {
					tests[fmt.Sprint(asSent, version, path)] = func(t *testing.T) {
						var text []byte
						resp, err := newClient(t, version).Post("https://"+server.addr+path, mediaType, io.MultiReader(strings.NewReader(strings.Repeat("b", 100_000)), lateBody{}))
						if err == nil {
							defer resp.Body.Close()
							text, err = io.ReadAll(resp.Body)
						}
						if path != "/keep" {
							require.Equal(t, "[<nil> <nil>] 100000 <nil>", string(text), "%v", err)
							require.Equal(t, []string{"Outer", "Inner"}, resp.Header["Vary"])
						} else {
							require.NotContains(t, string(text), "<nil>")
						}
					}
				}
			}
		}
		runConcurrently(t, tests)
	})
}

func TestMiddlewareAroundTheNodeReachesTheHandler(t *testing.T) {
	t.Parallel()
	type key struct{}
	app := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Context().Value(key{}), r.Context().Value(http.ServerContextKey) != nil, r.URL, r.RequestURI, r.PostForm, w.Header())
	})
	around := func(next http.Handler) *gateway {
		return startOwnServer(t, http.StripPrefix("/v1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Content-Type-Options", "nosniff")
			w.Header().Set("X-Request-Id", "own")
			tenant := r.FormValue("tenant")
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), key{}, tenant)))
			fmt.Fprint(w, r.Header)
		})), 0)
	}
	node, client := startEmbedded(t, false, gatewayfx.Options{}, wrap(app, true)).front, newClient(t, 1)
	s := sentRequest{method: "POST", target: "/v1/a", body: "tenant=acme", header: http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "X-Real-Ip": {"192.0.2.8"}}}
	require.Equal(t, s.send(t, client, around(app), "mux"), s.send(t, client, around(node), "mux"))
}
