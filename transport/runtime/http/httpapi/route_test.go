package httpapi_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

// people are the tokens of these tests.
var people = authFunc(func(_ context.Context, token string) (contract.Principal, error) {
	switch token {
	case "ada":
		return contract.Principal{Subject: "ada", Roles: []string{"editor"}}, nil
	case "root":
		return contract.Principal{Subject: "root", Roles: []string{contract.RoleAdmin}}, nil
	}
	return contract.Principal{}, status.New(status.Unauthenticated, "token_expired", "expired").With(status.DetailHint, "get a new one from POST /sessions")
})

func withPeople(p *httpapi.Params) { p.Auth = people }

type textOut struct{ Body string }

// echoCaller returns the subject and the token.
func echoCaller(ctx context.Context, _ *struct{}) (*textOut, error) {
	return &textOut{contract.PrincipalOf(ctx).Subject + ":" + web.TokenOf(ctx)}, nil
}

// refusedParams returns the error of an API that cannot be made.
func refusedParams(t *testing.T, p httpapi.Params) error {
	t.Helper()
	p.Limits, p.Log, p.Metrics = httpapi.DefaultLimits(), new(logBuffer).logger(), prometheus.NewRegistry()
	_, err := httpapi.New(p)
	return err
}

func TestRouteYields(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		other  web.Route
		prefix string
		stays  bool
	}{
		"same path":      {other: web.Route{Method: "PUT", Path: "/users/{what}/password", ID: "other"}},
		"same ID":        {other: web.Route{Method: "GET", Path: "/other", ID: "change"}},
		"wider path":     {other: web.Route{Method: "PUT", Path: "/users/{id}/{what}", ID: "other"}},
		"all below":      {other: web.Route{Method: "PUT", Path: "/users/{id}/password/", ID: "other"}},
		"overlapping":    {other: web.Route{Method: "PUT", Path: "/users/me/{what}", ID: "other"}},
		"prefix":         {other: public("GET", "/other"), prefix: "/users/"},
		"prefix of all":  {other: public("GET", "/other"), prefix: "/", stays: true},
		"narrower path":  {other: public("PUT", "/users/me/password"), stays: true},
		"another method": {other: public("GET", "/users/{id}/password"), stays: true},
	} {
		e := newTestAPI(t, func(a *web.API) {
			web.Add(a, web.Route{Method: "PUT", Path: "/users/{id}/password", ID: "change", Yields: true}, okWith[IDParam])
		}, func(p *httpapi.Params) {
			p.Surfaces = append(p.Surfaces, httpapi.Surface{Module: "later", Routes: func(a *web.API) { addOK(a, c.other) }})
			if c.prefix != "" {
				p.Prefixes = []string{c.prefix}
			}
		})
		require.Equal(t, c.stays, len(e.Routes()) == 2, name)
		require.Equal(t, !c.stays, strings.Contains(e.log.String(), "a route is left out"), "%s: the log names a route that is left out", name)
	}
}

// TestRouteKeepsWhatItsModuleHad has a route for all paths, which never got the requests for /users/reset.
func TestRouteKeepsWhatItsModuleHad(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(a *web.API) {
		web.Add(a, web.Route{Method: "GET", Path: "/users/{id}", ID: "get-user"}, okWith[IDParam])
		web.Add(a, web.Route{Method: "GET", Path: "/users/reset", ID: "reset", Access: web.Public, Yields: true}, echoCaller)
	}, func(p *httpapi.Params) {
		p.Surfaces = append(p.Surfaces, httpapi.Surface{Module: "pages", Routes: func(a *web.API) {
			addOK(a, web.Route{Method: "GET", Path: "/{id}/{what...}", ID: "page"})
		}})
	})
	require.Equal(t, http.StatusOK, e.do(t, "GET", "/users/reset", nil).Code)
}

func TestRolesAndToken(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(a *web.API) {
		web.Add(a, web.Route{Method: "GET", Path: "/drafts", ID: "drafts", Roles: []string{"author", "editor"}, NeedsToken: true}, echoCaller)
	}, withPeople)
	require.JSONEq(t, `"ada:ada"`, e.do(t, "GET", "/drafts", nil, "Authorization", "Bearer ada").Body.String())
	require.Contains(t, e.refused(t, http.StatusForbidden, "GET", "/drafts", nil, "Authorization", "Bearer root").Detail, "author, editor")
	e.refused(t, http.StatusUnauthorized, "GET", "/drafts", nil)
	require.Contains(t, string(e.Document()), "Forbidden: the route needs one of the roles author, editor")

	require.ErrorContains(t, refusedParams(t, httpapi.Params{Surfaces: []httpapi.Surface{{Module: "books", Routes: func(a *web.API) {
		web.Add(a, web.Route{Method: "GET", Path: "/drafts", ID: "drafts", Roles: []string{"author"}, Access: web.Public}, ok)
	}}}}), "GET /drafts has Roles and is Public")
}

// TestTypesOfOneNameInOneModule each keep their own rules.
func TestTypesOfOneNameInOneModule(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(a *web.API) {
		{
			type item struct {
				A int `json:"a"`
			}
			web.Add(a, public("POST", "/a"), func(context.Context, *struct{ Body item }) (*struct{}, error) { return nil, nil })
		}
		type item struct {
			B int `json:"b"`
		}
		web.Add(a, public("POST", "/b"), func(context.Context, *struct{ Body *item }) (*struct{}, error) { return nil, nil })
		web.Add(a, public("PUT", "/b"), func(context.Context, *struct{ Body item }) (*struct{}, error) { return nil, nil })
	})
	require.Equal(t, http.StatusNoContent, e.do(t, "POST", "/a", textBody(`{"a":1}`)).Code)
	require.Equal(t, http.StatusNoContent, e.do(t, "POST", "/b", textBody(`{"b":1}`)).Code)
	e.refused(t, http.StatusUnprocessableEntity, "PUT", "/b", textBody(`{"a":1}`))
	require.Contains(t, string(e.Document()), `"BooksItem2"`)
	require.NotContains(t, string(e.Document()), `"BooksItem3"`)
}
