package inspect

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node"
	"holon/cmd/internal/settings"
	"holon/configs/runtime/loader"
)

func TestRouteOfARequest(t *testing.T) {
	t.Parallel()
	s, err := settings.LoadFrom(testProgram, loader.Sources{File: "none"})
	require.NoError(t, err)
	own, err := node.InspectGateway(s.WithAllModules())
	require.NoError(t, err)
	routes := admin.RoutesWithDocs(own.API)
	for request, want := range map[string]struct{ route, refusal, near string }{
		"POST /orders":               {route: "POST /orders"},
		"GET /orders/01a2-b":         {route: "GET /orders/{id}"},
		"POST /orders/7/cancel":      {route: "POST /orders/{id}/cancel"},
		"HEAD /health":               {route: "GET /health"},
		"GET /.well-known/jwks.json": {route: "GET /.well-known/jwks.json"},
		"GET /docs/index.css":        {route: "GET /docs/"},
		"DELETE /orders/7":           {refusal: "405, because the path takes GET", near: "GET /orders/{id}"},
		"DELETE /orders":             {refusal: "405, because the path takes GET, POST", near: "GET /orders,POST /orders"},
		"GET /user":                  {refusal: "404 no_route", near: "GET /users,POST /users,GET /users/me,DELETE /users/{id},GET /users/{id}"},
		"GET /":                      {refusal: "404 no_route"},
		"GET /something/else":        {refusal: "404 no_route"},
	} {
		method, path, _ := strings.Cut(request, " ")
		got := admin.MatchModuleRoute(method, path, routes)
		require.Equal(t, want.refusal, got.Refusal, request)
		require.Equal(t, want.near, strings.Join(got.SimilarRoutes, ","), request)
		if want.route != "" {
			require.NotNil(t, got.Route, request)
			require.Equal(t, want.route, got.Route.Method+" "+got.Route.Path)
		}
	}
}

func TestExplanationText(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	x := routeExplanation{ModuleRouteMatch: admin.ModuleRouteMatch{Method: "POST", Path: "/orders", Module: "order", Route: &admin.RouteDescription{Method: "POST", Path: "/orders", IdempotencyKey: true}}}
	x.addModuleDetails(testProgram)
	x.Candidates = &admin.CandidateNodeList{Node: "g", RunsGateway: true, Module: "order", Major: 1, Candidates: []admin.CandidateNode{
		{Node: "n2", Place: "remote", Address: "127.0.0.1:1", State: "ready", InFlight: 2, Verdict: admin.VerdictFirst},
		{Node: "n3", Place: "remote", Address: "127.0.0.1:2", State: "ready", EjectedUntil: now.Add(4 * time.Second), Verdict: admin.VerdictLast, Reasons: []string{"it is ejected: calls to it failed"}},
	}}
	var out strings.Builder
	require.NoError(t, x.writeTo(&out, "data", now, nil))
	require.Equal(t, `POST /orders is taken by POST /orders of module order
  who may   signed in, Idempotency-Key
  may call  order.cancel, order.confirm, order.get, order.list, order.place
  needs     user

nodes for calls of order v1, as node g (a gateway) sees it
  NODE  PLACE   ADDRESS      STATE  IN FLIGHT  EJECTED FOR  TAKEN  WHY
  n2    remote  127.0.0.1:1  ready  2          -            first  -
  n3    remote  127.0.0.1:2  ready  0          4s           last   it is ejected: calls to it failed
`, out.String())
	x.Candidates.Candidates = nil
	out.Reset()
	require.NoError(t, writeNodesServingModule(*x.Candidates, &out, now, func(module string) string { return "run " + module }))
	require.Contains(t, out.String(), "none: the response would be 503 module_unavailable\n  → run order\n")
}
