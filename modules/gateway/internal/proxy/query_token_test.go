package proxy_test

import (
	"net/http"
	"slices"
	"testing"

	"holon/modules/gateway/internal/routes"
)

// TestTokenInTheAddressOfAStream covers tokens in the query, which browsers need because EventSource and WebSocket cannot set headers.
// The token is removed from the forwarded URL.
func TestTokenInTheAddressOfAStream(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = w.Write([]byte("data: 1\n\n"))
	})
	any := func(r *routes.Route) { r.Auth, r.Upgrade = routes.AuthAny, true }
	f := newFront(t, with(to("feed", "/feed", u), any), to("own", "/own", u),
		with(with(to("checks", "/checks", u), any), func(r *routes.Route) { r.ForwardToken = true }))
	events, socket := []string{"Accept", "text/event-stream"}, []string{"Connection", "Upgrade", "Upgrade", "websocket"}
	for what, row := range map[string]struct {
		path, query string
		header      []string
		code        int
		gets, token string
	}{
		"EventSource":           {"/feed", "?room=a%20b&access_token=ada&x", events, 200, "/feed?room=a%20b&x", ""},
		"WebSocket":             {"/feed", "?access_token=ada", socket, 200, "/feed", ""},
		"a service that checks": {"/checks", "?access_token=ada", events, 200, "/checks", "Bearer ada"},
		"a service's own":       {"/own", "?access_token=its", events, 200, "/own?access_token=its", ""},
		"beside a header":       {"/feed", "?access_token=its", append([]string{"Authorization", "Bearer ada"}, events...), 200, "/feed?access_token=its", ""},
		"one that is not good":  {"/feed", "?access_token=eve", events, 401, "", ""},
		"two":                   {"/feed", "?access_token=ada&access_token=ada", events, 401, "", ""},
		"what can set a header": {"/feed", "?access_token=ada", []string{"Accept", "text/html,*/*"}, 401, "", ""},
	} {
		before := u.count()
		a := f.request("GET", row.path+row.query, "", row.header...)
		if a.code != row.code {
			t.Errorf("%s: %d %s", what, a.code, a.body)
			continue
		}
		if row.code != 200 {
			if u.count() != before {
				t.Errorf("%s came to the service", what)
			}
			continue
		}
		if got := u.last(); got.RequestURI != row.gets || got.Header.Get("Authorization") != row.token {
			t.Errorf("%s: the service got %s and %q", what, got.RequestURI, got.Header.Get("Authorization"))
		}
		if a.header.Get("X-Accel-Buffering") != "no" {
			t.Errorf("%s: nginx would keep the events", what)
		}
		if private := slices.Contains(a.header["Cache-Control"], "private"); private != (row.path != "/own" && row.header[0] != "Authorization") {
			t.Errorf("%s: %v", what, a.header)
		}
	}
	if a := f.request("POST", "/feed?access_token=ada", "", events...); a.code != 401 {
		t.Errorf("another method: %d", a.code)
	}
}
