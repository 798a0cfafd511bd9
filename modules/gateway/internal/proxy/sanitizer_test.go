package proxy_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/http/httpapi"
)

// mirror describes the request in its response body, and returns the query parameters as headers.
func mirror(w http.ResponseWriter, r *http.Request) {
	for name, values := range r.URL.Query() {
		w.Header().Set(name, strings.ReplaceAll(values[0], "SELF", r.Host))
	}
	_, _ = fmt.Fprintf(w, "%s\n", r.RequestURI)
	_ = r.Header.Write(w)
}

// routeClient is a gateway in front of a mirror, and a client of it.
type routeClient struct {
	*front
	transport *http.Transport
}

// forEachPlacement runs a test for each way in which the route /shop/ can reach a service or a handler module.
func forEachPlacement(t *testing.T, edit func(*routes.Route), test func(*testing.T, routeClient)) {
	t.Helper()
	service := func(t *testing.T, streams bool) *front {
		return newFront(t, with(to("shop", "/shop/{rest...}", newUpstream(t, mirror)), func(r *routes.Route) { r.Streams = streams; edit(r) }))
	}
	for name, start := range map[string]func(*testing.T) *front{
		"lean":              func(t *testing.T) *front { return service(t, false) },
		"ReverseProxy":      func(t *testing.T) *front { return service(t, true) },
		"HTTP2 client":      func(t *testing.T) *front { return service(t, false) },
		"handler":           func(t *testing.T) *front { return local(t, http.HandlerFunc(mirror), edit) },
		"handler elsewhere": func(t *testing.T) *front { return remote(t, http.HandlerFunc(mirror), edit) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := routeClient{start(t), &http.Transport{}}
			if name == "HTTP2 client" {
				w.speakHTTP2(t)
			}
			t.Cleanup(w.transport.CloseIdleConnections)
			test(t, w)
		})
	}
}

func (w routeClient) speakHTTP2(t *testing.T) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	limits := httpapi.DefaultLimits()
	limits.IdleGrace, limits.HTTP2 = 0, httpapi.HTTP2Always
	server := httpapi.NewServer(w.api, limits, slog.New(slog.DiscardHandler))
	server.Start(ln, func(error) {})
	t.Cleanup(func() { _ = server.Shutdown(t.Context()) })
	w.addr, w.transport.Protocols = ln.Addr().String(), new(http.Protocols)
	w.transport.Protocols.SetUnencryptedHTTP2(true)
}

// send sends a target byte for byte.
func (w routeClient) send(method, target string, header ...string) response {
	w.t.Helper()
	r := &http.Request{Method: method, URL: &url.URL{Scheme: "http", Host: w.addr, Opaque: target}, Header: http.Header{}}
	for i := 0; i < len(header); i += 2 {
		r.Header.Add(header[i], header[i+1])
	}
	resp, err := w.transport.RoundTrip(r)
	require.NoError(w.t, err)
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	require.NoError(w.t, err)
	return response{resp.StatusCode, resp.Header, string(text)}
}

func TestHeadersAndPathsByDefault(t *testing.T) {
	t.Parallel()
	forEachPlacement(t, func(*routes.Route) {}, func(t *testing.T, w routeClient) {
		a := w.send("POST", "/shop/x", "api_key", "k", "x-amz-meta-file_name", "a", "a.b", "c", "X_Forwarded_For", "forged", "X.Holon.Subject", "forged",
			"Content_Length", "forged", "Transfer_Encoding", "forged", "X-Real-Ip", "forged", "X_Real_Ip", "forged", "Cf-Connecting-Ip", "forged",
			"SCRIPT_NAME", "forged", "PATH_INFO", "forged", "SSL_CLIENT_VERIFY", "forged", "SM_USER", "forged", "Ssl-Client-Verify", "SUCCESS", "Api-Key", "k",
			"X-Forwarded-Port", "forged", "Forwarded", "forged", "X-Http-Method-Override", "post")
		require.Equal(t, 200, a.code, a.body)
		require.Subset(t, strings.Split(a.body, "\r\n"), []string{"Api_key: k", "X-Amz-Meta-File_name: a", "Ssl-Client-Verify: SUCCESS"})
		require.Contains(t, a.body, "A.b: c")
		require.NotContains(t, a.body, "forged")
		for _, name := range []string{"X-HTTP-Method-Override", "X_HTTP_Method_Override", "X-Method-Override", "X-User", "Remote_User"} {
			a := w.send("POST", "/shop/x", name, "DELETE")
			require.Equal(t, "header_refused", a.problem(), name)
			require.Regexp(t, "pass_headers of route shop|PassHeaders of module shop", a.body)
		}
		for _, path := range []string{"/100%25%20cotton.pdf", "/a{1}|%41^%c3%a4", "/a%252eb", "/a;v=1/b", "/%7e~"} {
			require.Regexp(t, `^/shop\Q`+path+`\E\n`, w.send("GET", "/shop"+path).body)
		}
		for _, path := range []string{"/job/feature%252Fx/", "/users/DOM%5Cbob", "/%25%32%46", "/a;/b"} {
			require.Regexp(t, "raw_paths: true|RawPaths: true", w.send("GET", "/shop"+path).body, path)
		}
		require.Equal(t, "unclear_path", w.send("GET", "/shop/a{1}%2Fb").problem())
		require.Equal(t, 307, w.send("GET", "/shop/https://example.com/a.jpg").code)
	})
}

func TestHeadersAndPathsThatARouteAllows(t *testing.T) {
	t.Parallel()
	forEachPlacement(t, func(r *routes.Route) {
		r.Strip, r.RawPaths, r.Methods = "/shop", true, []string{"GET", "POST", "PATCH"}
		r.PassHeaders = []string{"x-http-method-override", "X-User", "Forwarded", "X-Real-IP"}
	}, func(t *testing.T, w routeClient) {
		a := w.send("POST", "/shop/x", "X-HTTP-Method-Override", "PATCH", "X-User", "ada", "Forwarded", "for=a", "X-Real-Ip", "b", "X_Real_Ip", "forged")
		for _, line := range []string{"X-Http-Method-Override: PATCH", "X-User: ada", "Forwarded: for=a", "X-Real-Ip: b"} {
			require.Contains(t, a.body, line)
		}
		require.NotContains(t, a.body, "forged")
		for _, row := range [][2]string{{"POST", "DELETE"}, {"POST", "delete"}, {"POST", "PATCH, DELETE"}, {"GET", "PATCH"}} {
			require.Equal(t, "header_refused", w.send(row[0], "/shop/x", "X-HTTP-Method-Override", row[1]).problem(), row)
		}
		for _, path := range []string{"/job/feature%252Fx/", "/users/DOM%5Cbob", `/a\b`, "/unsafe/300x200/https://example.com/a.jpg", "/a{1}%2Fb", "//x", "/a;/b"} {
			require.Regexp(t, `^\Q`+path+`\E\n`, w.send("GET", "/shop"+path).body)
		}
		for _, path := range []string{"/%2e%2e/x", "/..%5Cx", "/%252e%252e%252Fx", "/..;a/x", "/a%2F%25252e%25252e", "/..%2500x"} {
			require.Equal(t, "unclear_path", w.send("GET", "/shop"+path).problem(), path)
		}
	})
}

func TestAmbiguousPathCannotBypassAnotherRoute(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, mirror)
	admins := func(r *routes.Route) { r.Auth, r.Roles = routes.AuthAny, []string{"admin"} }
	w := routeClient{newFront(t,
		with(to("open", "/a/{rest...}", u), func(r *routes.Route) { r.RawPaths, r.PassHeaders = true, []string{"X-Http-Method"} }),
		with(to("admin", "/a/b/admin/{rest...}", u), admins), with(to("secret", "/a/{id}/secret", u), func(r *routes.Route) { admins(r); r.Hosts = []string{"*.0.0.1"} }),
		with(to("delete", "/a/item", u), func(r *routes.Route) { admins(r); r.Methods = []string{"DELETE"} }),
		with(to("users", "/u/{rest...}", u), func(r *routes.Route) { r.Auth, r.EncodedSlashes = routes.AuthAny, true }), with(to("boss", "/u/b/boss", u), admins),
	), &http.Transport{DisableKeepAlives: true}}
	for _, path := range []string{"/a//b/admin", "/a/b%2Fadmin/x", "/a/b%252Fadmin", "/a/b%5Cadmin", "/a/b;x/admin", "/a/b/%2561dmin", "/a/x%252Fy%2Fsecret", "/a/b/admin%2500"} {
		require.Equal(t, "unclear_path", w.send("GET", path).problem(), path)
	}
	require.Equal(t, "header_refused", w.send("POST", "/a/item", "X-Http-Method", "DELETE").problem())
	require.Equal(t, "header_refused", w.send("POST", "/a/other", "X-Http-Method", "DELETE", "X-Http-Method", "PUT").problem())
	for _, path := range []string{"/a/item;x", "/a//item", "/a/%2569tem"} {
		require.Equal(t, "unclear_path", w.send("POST", path, "X-Http-Method", "delete").problem(), path)
	}
	for _, path := range []string{"/u/b%2Fboss", "/u/b;x/boss"} {
		require.Equal(t, "unclear_path", w.send("GET", path, "Authorization", "Bearer bob").problem(), path)
	}
	require.Zero(t, u.count())
	require.Equal(t, 200, w.send("GET", "/u/b%2Fboss", "Authorization", "Bearer ada").code)
	require.Equal(t, 200, w.send("GET", "/a//b/other").code)
}

// lockedBuffer is a log that a test may read.
type lockedBuffer struct {
	sync.Mutex
	bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.Lock()
	defer b.Unlock()
	return b.Buffer.Write(p)
}

func TestHeadersOfTrustedProxiesAreRemovedAndLoggedOnce(t *testing.T) {
	t.Parallel()
	var log lockedBuffer
	f := newFrontWith(t, func(p *proxy.Params) {
		p.TrustedProxies, p.Log = proxy.TrustedProxies{netip.MustParsePrefix("127.0.0.0/8")}, slog.New(slog.NewTextHandler(&log, nil))
	}, to("s", "/s", newUpstream(t, mirror)))
	got := f.request("GET", "/s", "", "Remote-Groups", "users", "Remote_Groups", "forged", "api_key", "k").body
	require.Regexp(t, `(?s)Api_key: k.*Remote-Groups: users`, got)
	require.NotContains(t, got, "forged")
	for i := range 30 {
		a := f.request("GET", "/s", "", "Remote-User", "ada", fmt.Sprint("X-Forwarded-", i), "ada")
		require.Equal(t, 200, a.code)
		require.NotContains(t, a.body, ": ada\r")
	}
	log.Lock()
	defer log.Unlock()
	require.Equal(t, 1, strings.Count(log.String(), "add Remote-User to pass_headers of route s"))
	require.Equal(t, 16, strings.Count(log.String(), "pass_headers"))
}

func (w routeClient) relocates(t *testing.T, path string, rows map[string]string) {
	t.Helper()
	for said, want := range rows {
		got := w.send("GET", path+"?"+url.Values{"Location": {said}, "Content-Location": {said}, "Refresh": {"5; URL='" + said + "'"}}.Encode()).header
		require.Equal(t, []string{want, want, "5; URL='" + want + "'"}, []string{got.Get("Location"), got.Get("Content-Location"), got.Get("Refresh")}, said)
	}
}

func TestRedirectsFollowStrip(t *testing.T) {
	t.Parallel()
	forEachPlacement(t, func(r *routes.Route) { r.Strip = "/shop" }, func(t *testing.T, w routeClient) {
		w.relocates(t, "/shop/dir", map[string]string{
			"/dir/?a=//b#c": "/shop/dir/?a=//b#c", "/": "/shop/", "/shop/cart": "/shop/cart", "/shopping": "/shop/shopping", "dir/": "dir/", "?a": "?a",
			"https://example.com/x": "https://example.com/x", "//example.com/x": "//example.com/x", "/a//b": "/shop/a//b",
		})
		w.relocates(t, "/shop/shop/dir", map[string]string{"/shop/dir/": "/shop/shop/dir/", "/shop/shop/dir/": "/shop/shop/dir/"})
	})
}

func TestRedirectsHideTheService(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, mirror)
	w := routeClient{newFront(t, to("plain", "/plain", u),
		with(to("f", "/f/{rest...}", u), func(r *routes.Route) { r.Strip = "/f" }),
		with(to("base", "/base/{rest...}", u), func(r *routes.Route) { r.Strip, r.Streams, r.Upstreams[0].URL = "/base", true, u.URL+"/v1/" }),
		with(to("new", "/t/{tenant}/{rest...}", u), func(r *routes.Route) { r.Rewrite = "/tenants/{tenant}/api/{rest...}" }),
		with(to("host", "/host", u), func(r *routes.Route) { r.KeepHost = true }),
		with(to("kept", "/kept/{rest...}", u), func(r *routes.Route) { r.Strip, r.KeepRedirects = "/kept", true }),
	), &http.Transport{DisableKeepAlives: true}}
	w.relocates(t, "/plain", map[string]string{"http://SELF": "/", "https://SELF/x?y": "/x?y", "http://SELF//example.com": "/.//example.com", "/x": "/x"})
	w.relocates(t, "/f/dir", map[string]string{"http://SELF/dir/": "/f/dir/", "//SELF/a%2Fb": "/f/a%2Fb", "http://SELF/f/x": "/f/x"})
	w.relocates(t, "/base/dir", map[string]string{"http://SELF/v1/dir/": "/base/dir/", "/v1": "/base", "/v1x": "/v1x", "http://SELF/login": "/login"})
	w.relocates(t, "/t/7/dir", map[string]string{"http://SELF/tenants/7/api/dir/": "/t/7/dir/", "/tenants/8/api/x": "/tenants/8/api/x"})
	w.relocates(t, "/host", map[string]string{u.URL + "/x": "/x", "http://SELF/x": "http://" + w.addr + "/x"})
	w.relocates(t, "/kept/dir", map[string]string{u.URL + "/x": u.URL + "/x", "/x": "/x"})
	require.Regexp(t, `^/v1/a\{1\}\n`, w.send("GET", "/base/a{1}").body)
}

func TestRedirectsThatReachTheGatewayStay(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, mirror)
	rewriting := func(name, path, rewrite string) routes.Route {
		return with(to(name, path+"/{rest...}", u), func(r *routes.Route) { r.Rewrite = rewrite + "/{rest...}" })
	}
	all := []routes.Route{
		with(to("api", "/api/{rest...}", u), func(r *routes.Route) { r.Strip = "/api" }), to("app", "/app/{rest...}", u),
		rewriting("old", "/old", ""), rewriting("short", "/s/v2", "/s"), rewriting("long", "/l", "/l/v2"), rewriting("umlaut", "/u", "/ü"),
	}
	w := routeClient{newFront(t, all...), &http.Transport{DisableKeepAlives: true}}
	w.relocates(t, "/api/login", map[string]string{"/app/home": "/app/home", "/users/1": "/users/1", "/x": "/api/x", "http://SELF/app/home": "/api/app/home"})
	w.relocates(t, "/api/users", map[string]string{"/users/1": "/api/users/1"})
	w.relocates(t, "/old/a", map[string]string{"/old/b": "/old/b", "http://SELF/old/b": "/old/b", "/b": "/old/b"})
	w.relocates(t, "/s/v2/a", map[string]string{"/s/v2/b": "/s/v2/b", "/s/b": "/s/v2/b"})
	w.relocates(t, "/l/a", map[string]string{"/l/b": "/l/b", "/l/v2/b": "/l/b"})
	w.relocates(t, "/u/a", map[string]string{"/%C3%BC/b": "/u/b"})
	require.Regexp(t, `^/%C3%BC/a\n`, w.send("GET", "/u/a").body)
	w.load(append(all, to("pages", "/{rest...}", u))...)
	w.relocates(t, "/api/login", map[string]string{"/": "/", "/login?failed": "/login?failed", "/login/": "/api/login/"})
}

func TestBadGatewayNamesItsCause(t *testing.T) {
	t.Parallel()
	for response, cause := range map[string]string{
		"HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 65<<10) + "\r\n\r\n":                   "headers of over 64KiB",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n": "Transfer-Encoding twice",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n":                                  "other than chunked",
		"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n":                   "two that differ",
		"HTTP/1.1 200 OK\r\nsecret\r\n\r\n":                                                   "malformed response header",
		"-ERR secret Content-Length\r\n":                                                      "not HTTP",
		"\x00\x00\x06\x04\x00\x00\x00\x00\x00\x00\x05\x00\x00\x40\x00":                        "grpc: true",
		"\x15\x03\x01\x00\x02\x02\x46":                                                        "expects TLS",
		"":                                                                                    "closed the connection",
	} {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		var serving sync.WaitGroup
		serving.Go(func() {
			for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
				if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
					_, _ = io.WriteString(c, response)
				}
				_ = c.Close()
			}
		})
		t.Cleanup(func() { _ = ln.Close(); serving.Wait() })
		u := &upstream{Server: &httptest.Server{URL: "http://" + ln.Addr().String()}}
		f := newFront(t, to("lean", "/lean", u), with(to("proxy", "/proxy", u), func(r *routes.Route) { r.Streams = true }))
		for _, path := range []string{"/lean", "/proxy"} {
			a := f.request("GET", path, "")
			require.Equal(t, 502, a.code, cause)
			require.Contains(t, a.body, cause, path)
			require.NotRegexp(t, `127\.0\.0\.1|secret`, a.body)
		}
		require.Eventually(t, func() bool { return len(f.recorder.List(httpapi.Filter{})) == 2 }, time.Minute, time.Millisecond)
		require.Contains(t, f.recorder.List(httpapi.Filter{})[0].Why, cause)
	}
}
