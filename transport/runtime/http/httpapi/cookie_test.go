package httpapi_test

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

type withCookie struct {
	Cookie http.Cookie `header:"Set-Cookie"`
}

func cookieAPI(t testing.TB) *testAPI {
	return newTestAPI(t, func(a *web.API) {
		web.Add(a, web.Route{Method: "GET", Path: "/me", ID: "me"}, echoCaller)
		web.Add(a, web.Route{Method: "POST", Path: "/me", ID: "change"}, echoCaller)
		web.Add(a, public("POST", "/in"), func(ctx context.Context, _ *struct{}) (*textOut, error) {
			web.SetTokens(ctx, web.Tokens{Access: "ada", AccessTTL: time.Hour, Refresh: "a;b"})
			return &textOut{web.RefreshTokenOf(ctx)}, nil
		})
		web.Add(a, public("POST", "/own"), func(ctx context.Context, _ *struct{}) (*withCookie, error) {
			web.SetTokens(ctx, web.Tokens{Access: "ada"})
			return &withCookie{http.Cookie{Name: "theme", Value: "dark"}}, nil
		})
		web.Add(a, public("POST", "/by-hand"), func(context.Context, *struct{}) (*withCookie, error) {
			return &withCookie{http.Cookie{Name: "s", Value: "ada"}}, nil
		})
	}, withPeople, func(p *httpapi.Params) {
		p.Cookie = httpapi.Cookie{Name: "s", TrustedOrigins: []string{"https://app.test"}}
	})
}

func TestCookieIsSet(t *testing.T) {
	t.Parallel()
	e := cookieAPI(t)
	w := e.do(t, "POST", "/in", nil, "Cookie", "s_refresh=a%3Bb")
	require.Equal(t, []string{"s=ada; Path=/; Max-Age=3600; HttpOnly; Secure; SameSite=Lax", "s_refresh=a%3Bb; Path=/; HttpOnly; Secure; SameSite=Lax"},
		w.Header()["Set-Cookie"])
	require.JSONEq(t, `"a;b"`, w.Body.String())
	require.Regexp(t, `^s=ada;.*\|theme=dark$`, strings.Join(e.do(t, "POST", "/own", nil).Header()["Set-Cookie"], "|"), "beside the route's own")
	secure := func(target string, headers ...string) bool {
		return strings.Contains(e.do(t, "POST", target, nil, headers...).Header().Get("Set-Cookie"), "Secure")
	}
	require.False(t, secure("http://localhost:8080/in"))
	require.False(t, secure("http://[::1]:8080/in"))
	require.True(t, secure("https://localhost/in"))
	require.True(t, secure("http://127.0.0.1/in", "X-Forwarded-For", "192.0.2.1"), "behind a proxy that replaces the host")
	require.True(t, secure("http://127.0.0.1/in", "Origin", "https://app.test"))
	require.True(t, secure("http://127.0.0.1/in", "Sec-Fetch-Site", "none"), "a browser without an Origin may be behind a proxy that adds no header")
	require.False(t, secure("http://127.0.0.1/in", "Sec-Fetch-Site", "same-origin", "Origin", "http://127.0.0.1"))

	for says, c := range map[string]httpapi.Cookie{
		"needs a Name":       {Domain: "example.com"},
		"remove the Domain":  {Name: "__Host-s", Domain: "example.com"},
		"must be like https": {Name: "s", TrustedOrigins: []string{"app.test"}},
	} {
		require.ErrorContains(t, refusedParams(t, httpapi.Params{Cookie: c}), says)
	}
}

func TestCookieSignsIn(t *testing.T) {
	t.Parallel()
	e := cookieAPI(t)
	w := e.do(t, "GET", "/me", nil, "Cookie", "a=1; s=ada")
	require.JSONEq(t, `"ada:"`, w.Body.String())
	require.Equal(t, "private", w.Header().Get("Cache-Control"))
	require.JSONEq(t, `"root:"`, e.do(t, "GET", "/me", nil, "Cookie", "s=ada", "Authorization", "Bearer root").Body.String())
	require.JSONEq(t, `"ada:"`, e.do(t, "GET", "/me", nil, "Cookie", "s=ada", "Authorization", "Basic eDp5").Body.String())
	e.refused(t, 401, "GET", "/me", nil, "Cookie", "s=root; s=ada")
	e.refused(t, 401, "GET", "/me", nil, "Cookie", "s_refresh=ada")
	e.refused(t, 401, "GET", "/me", nil, "Cookie", "\u2000s=ada")
}

func TestRequestsOfOtherSites(t *testing.T) {
	t.Parallel()
	e := cookieAPI(t)
	const other = "https://other.test"
	from := func(origin, site string, more ...string) []string {
		return append([]string{"Cookie", "s=ada", "Origin", origin, "Sec-Fetch-Site", site}, more...)
	}
	for name, c := range map[string]struct {
		pages   *httpapi.CORS
		method  string
		headers []string
		status  int
		sets    bool
	}{
		"own page":             {nil, "POST", from("http://example.com", "same-origin"), 200, true},
		"not a browser":        {nil, "POST", from("", ""), 200, true},
		"trusted origin":       {nil, "POST", from("https://app.test", "cross-site"), 200, true},
		"other site":           {nil, "POST", from(other, "cross-site"), 403, false},
		"sibling domain":       {nil, "POST", from("https://blog.example.com", "same-site"), 403, false},
		"old browser":          {nil, "POST", from(other, ""), 403, false},
		"link":                 {nil, "GET", from("", "cross-site"), 200, false},
		"WebSocket":            {nil, "GET", from(other, "", "Upgrade", "websocket"), 403, false},
		"own WebSocket":        {nil, "GET", from("http://example.com", "", "Upgrade", "websocket"), 200, false},
		"token in the header":  {nil, "POST", from(other, "cross-site", "Authorization", "Bearer root"), 200, false},
		"CORS and credentials": {&httpapi.CORS{Origins: []string{other}, Credentials: true}, "POST", from(other, "cross-site"), 200, true},
		"CORS alone":           {&httpapi.CORS{Origins: []string{other}}, "POST", from(other, "cross-site"), 401, false},
		"CORS for all":         {&httpapi.CORS{Origins: []string{"*"}, Credentials: true}, "POST", from(other, "cross-site"), 401, false},
	} {
		e.SetCORS(c.pages)
		require.Equal(t, c.status, e.do(t, c.method, "/me", nil, c.headers...).Code, name)
		if c.method == "POST" {
			in := e.do(t, "POST", "/in", nil, c.headers...)
			require.Equal(t, c.status == 403, in.Code == 403, name)
			require.Equal(t, c.sets, in.Header()["Set-Cookie"] != nil, name)
			require.Equal(t, c.sets, len(e.do(t, "POST", "/by-hand", nil, c.headers...).Header()["Set-Cookie"]) > 0, name)
			require.Equal(t, c.status != 403, slices.Contains(e.do(t, "POST", "/own", nil, c.headers...).Header()["Set-Cookie"], "theme=dark"), name)
		}
	}
}

// FuzzCookies checks that the gateway's cookies, as net/http would parse them, never reach a handler, and that other cookies do.
func FuzzCookies(f *testing.F) {
	for _, seed := range []string{"s=ada", "a=1;s=x; s_refresh=y ; ss=2", " s =1;;\ts=\"q\"", "s", "\u00a0a=1; s=2"} {
		f.Add(seed)
	}
	e := cookieAPI(f)
	f.Fuzz(func(t *testing.T, line string) {
		r := &http.Request{Method: http.MethodGet, URL: &url.URL{Path: "/me"}, Header: http.Header{"Cookie": {line}}}
		var want, got []string
		for _, c := range r.Cookies() {
			if c.Name != "s" && c.Name != "s_refresh" {
				want = append(want, c.Name+"="+c.Value)
			}
		}
		e.ServeHTTP(discardWriter{make(http.Header)}, r)
		for _, c := range r.Cookies() {
			got = append(got, c.Name+"="+c.Value)
		}
		if len(line) < 1000 { // longer headers may be refused for their size
			require.Equal(t, want, got)
		}
	})
}
