package modules_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
)

// urlSignedHook is a webhook whose signature is the request's URL. It responds to a challenge by repeating it.
type urlSignedHook struct{}

func (urlSignedHook) String() string { return "test signature" }

func (urlSignedHook) Open(broker.Env) (broker.Verifier, error) {
	return func(h http.Header, body []byte) (broker.Message, error) {
		switch url := h.Get(broker.URLHeader); {
		case h.Get("Signature") != url:
			return broker.Message{}, errors.New("the URL is " + url)
		case h.Get("Challenge") != "":
			return broker.Message{}, broker.ErrIgnore
		}
		return broker.Message{ID: "1", Body: body}, nil
	}, nil
}

func (urlSignedHook) Respond(h http.Header, _ []byte) (string, []byte) {
	if challenge := h.Get("Challenge"); challenge != "" {
		return "", []byte(challenge)
	}
	return "text/xml", []byte("<Response/>")
}

func TestHookSeesTheURLAndResponds(t *testing.T) {
	t.Parallel()
	const proxy, stranger = "10.0.0.1:1000", "192.0.2.1:1000"
	l := new(ledger)
	n := modulestest.Start(t, modulestest.Wire, []modules.Module{gatewayfx.Module(), l.module()},
		modulestest.Inlets(hookInlet, broker.Inlet{Name: "sms", Module: "pay", Kind: "test", Hook: urlSignedHook{}, Topic: paid.Name}),
		modulestest.Settings("gateway", func(s *gatewayfx.Settings) {
			s.TrustedProxies = []string{"10.0.0.0/8"}
			s.Routes = []gatewayfx.Route{aliasRoute()}
		}))
	post := func(peer, target, signedURL, challenge string) *httptest.ResponseRecorder {
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, target, strings.NewReader(`{"account":"ada"}`)), httptest.NewRecorder()
		r.RemoteAddr, r.Host = peer, "inner:8080"
		for name, value := range map[string]string{
			"X-Forwarded-Proto": "https", "X-Forwarded-Host": "shop.example, middle", "X-Forwarded-Prefix": "/api/", broker.URLHeader: signedURL,
			"Signature": signedURL, "Challenge": challenge,
		} {
			r.Header.Set(name, value)
		}
		n.API.ServeHTTP(w, r)
		return w
	}
	requireResponse := func(w *httptest.ResponseRecorder, contentType, body string) {
		t.Helper()
		require.Equal(t, []any{http.StatusOK, contentType, body}, []any{w.Code, w.Header().Get("Content-Type"), w.Body.String()})
	}

	for _, c := range []struct{ peer, target, url string }{
		{proxy, "/hooks/sms?b=%7e+;&a", "https://shop.example/api/hooks/sms?b=%7e+;&a"},
		{proxy, "/alias/sms?a=1", "https://shop.example/api/alias/sms?a=1"},
		{stranger, "/hooks/sms", "http://inner:8080/hooks/sms"},
		{stranger, "http://inner:8080/hooks/sms?a=1", "http://inner:8080/hooks/sms?a=1"},
	} {
		requireResponse(post(c.peer, c.target, c.url, "<html>"), "text/plain; charset=utf-8", "<html>")
	}
	const publicURL = "https://shop.example/api/hooks/sms"
	require.Equal(t, http.StatusUnauthorized, post(stranger, "/hooks/sms", publicURL, "c").Code)
	n.AwaitEvents(t)
	require.Empty(t, l.booked.all())

	for range 2 { // a duplicate gets the response too
		requireResponse(post(proxy, "/hooks/sms", publicURL, ""), "text/xml", "<Response/>")
	}
	n.AwaitEvents(t)
	require.Len(t, l.booked.all(), 1)

	// A hook that is no Responder gets 202 with JSON, which Supabase needs.
	reply := n.Do(t, request("2", `{"account":"ada"}`))
	require.Equal(t, []any{http.StatusAccepted, "application/json"}, []any{reply.Status, reply.Header.Get("Content-Type")})
	require.JSONEq(t, "{}", string(reply.Body))

	var document struct {
		Paths map[string]struct {
			Post struct {
				Responses map[string]struct{ Content map[string]any }
			}
		}
	}
	require.NoError(t, json.Unmarshal(n.API.Document(), &document))
	for _, c := range []struct{ path, status, otherStatus, mediaType string }{
		{"/hooks/sms", "200", "202", "*/*"}, {"/hooks/bank", "202", "200", "application/json"},
	} {
		responses := document.Paths[c.path].Post.Responses
		require.Contains(t, responses[c.status].Content, c.mediaType)
		require.NotContains(t, responses, c.otherStatus)
	}
}

// aliasRoute serves the webhooks of the module pay under another path.
func aliasRoute() (r gatewayfx.Route) {
	r.Defaults()
	r.Name, r.Path, r.Service, r.Rewrite = "alias", "/alias/{name}", "pay", "/hooks/{name}"
	return r
}
