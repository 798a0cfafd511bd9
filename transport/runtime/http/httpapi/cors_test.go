package httpapi_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

const pageOrigin = "https://shop.example"

// corsAPI has a CORS policy, a SignedIn route and a route that panics.
func corsAPI(t *testing.T, c *httpapi.CORS) *testAPI {
	t.Helper()
	e := newTestAPI(t, func(a *web.API) {
		r := public("POST", "/books")
		r.Access = web.SignedIn
		web.Add(a, r, ok)
		web.Add(a, public("GET", "/books"), ok)
		web.Add(a, public("GET", "/fault"), func(context.Context, *struct{}) (*struct{}, error) { panic("a fault of ours") })
	}, func(p *httpapi.Params) { p.Limits.MaxURL = 100 })
	e.SetCORS(c)
	return e
}

// TestEveryResponseHasCORSHeaders includes errors, which a page could not read otherwise.
func TestEveryResponseHasCORSHeaders(t *testing.T) {
	t.Parallel()
	e := corsAPI(t, &httpapi.CORS{Origins: []string{pageOrigin}})
	for what, want := range map[string]int{
		"GET /books": 204, "POST /books": 401, "GET /nothing": 404, "PUT /books": 405, "GET /books?no=such": 422, "GET /books/%ff": 422,
		"GET /fault": 500, "GET /" + strings.Repeat("x", 100): 414,
	} {
		method, target, _ := strings.Cut(what, " ")
		for origin, allowed := range map[string]string{pageOrigin: pageOrigin, "https://evil.example": "", "": ""} {
			var headers []string
			if origin != "" {
				headers = []string{"Origin", origin}
			}
			w := e.do(t, method, target, nil, headers...)
			h := w.Header()
			if w.Code != want || h.Get("Access-Control-Allow-Origin") != allowed || !slices.Equal(h["Vary"], []string{"Origin"}) {
				t.Errorf("%s from %q: %d %v", what, origin, w.Code, h)
			}
			if reads := h.Get("Access-Control-Expose-Headers"); (allowed != "") != strings.Contains(reads, "X-Request-Id") || (allowed != "") != strings.Contains(reads, "Retry-After") {
				t.Errorf("%s from %q may read %q", what, origin, reads)
			}
		}
	}
}

// TestPreflightNeedsNoToken reflects that a browser sends its preflight without a token, and needs a 2xx.
func TestPreflightNeedsNoToken(t *testing.T) {
	t.Parallel()
	ask := func(c *httpapi.CORS, path, origin string) (int, string) {
		w := corsAPI(t, c).do(t, "OPTIONS", path, nil, "Origin", origin, "Access-Control-Request-Method", "POST", "Access-Control-Request-Headers", "authorization,content-type")
		var said []string
		for _, name := range []string{"Allow-Origin", "Allow-Methods", "Allow-Headers", "Allow-Credentials", "Max-Age"} {
			said = append(said, w.Header().Get("Access-Control-"+name))
		}
		return w.Code, strings.Join(said, "|")
	}
	const all = "|GET, HEAD, POST, PUT, PATCH, DELETE|Authorization, Content-Type, Device-Token, Idempotency-Key, If-Match, If-None-Match, Last-Event-ID, Traceparent, Tracestate|"
	for name, row := range map[string]struct {
		cors         *httpapi.CORS
		path, origin string
		code         int
		says         string
	}{
		"by default":             {&httpapi.CORS{Origins: []string{pageOrigin}, MaxAge: time.Minute}, "/books", pageOrigin, 204, pageOrigin + all + "|60"},
		"another origin":         {&httpapi.CORS{Origins: []string{pageOrigin}}, "/books", "https://evil.example", 204, "||||"},
		"everybody":              {&httpapi.CORS{Origins: []string{"*"}}, "/books", pageOrigin, 204, "*" + all + "|0"},
		"what nobody has":        {&httpapi.CORS{Origins: []string{pageOrigin}}, "/nothing", pageOrigin, 204, pageOrigin + all + "|0"},
		"less, and with cookies": {&httpapi.CORS{Origins: []string{pageOrigin}, Methods: []string{"POST"}, Headers: []string{"X-A"}, Credentials: true}, "/books", pageOrigin, 204, pageOrigin + "|POST|X-A|true|0"},
		"not let in":             {nil, "/books", pageOrigin, 405, "||||"},
	} {
		if code, says := ask(row.cors, row.path, row.origin); code != row.code || says != row.says {
			t.Errorf("%s: %d %s", name, code, says)
		}
	}
	if w := corsAPI(t, &httpapi.CORS{Origins: []string{pageOrigin}}).do(t, "OPTIONS", "/books", nil, "Origin", pageOrigin); w.Code != 405 {
		t.Errorf("OPTIONS that asks nothing: %d", w.Code)
	}
}

// TestOverloadResponseHasCORSHeaders checks that a page can read when to retry.
func TestOverloadResponseHasCORSHeaders(t *testing.T) {
	t.Parallel()
	e, c := overloadedAPI(t, &fakeAdmission{})
	e.SetCORS(&httpapi.CORS{Origins: []string{pageOrigin}})
	for head, want := range map[string]int{"POST /books": 503, "OPTIONS /books": 204} {
		c.send(head + " HTTP/1.1\r\nHost: h\r\nOrigin: " + pageOrigin + "\r\nAccess-Control-Request-Method: POST\r\nContent-Length: 0\r\n\r\n")
		r, _ := c.receive()
		if r.StatusCode != want || r.Header.Get("Access-Control-Allow-Origin") != pageOrigin {
			t.Errorf("%s: %d %v", head, r.StatusCode, r.Header)
		}
	}
}
