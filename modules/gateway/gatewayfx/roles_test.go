package gatewayfx_test

import (
	"context"
	"log/slog"
	"net/http"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/gateway/internal/auth"
	"holon/modules/gateway/internal/routes"
	"holon/modules/modulestest"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// The node runs only the gateway, so the roles cannot come from a running user module.
func TestStartRefusesRolesThatNobodyDeclares(t *testing.T) {
	t.Parallel()
	desk := modules.New(contract.Contract{Module: "desk", Major: 1}, modules.Routes(func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/tickets", ID: "list-tickets", Roles: []string{"admin", "agent", "agnet"}},
			func(context.Context, *struct{}) (*struct{}, error) { return nil, nil })
	}))
	users := userfx.With(userfx.Options{Roles: []string{"agent"}})
	issuer := auth.Issuer{Name: "sso", Issuer: "https://sso.example", Audience: "desk", JWKS: "https://127.0.0.1:1/keys", Roles: []string{"agnet"}}
	issuer.Defaults()
	proxied := routes.Route{Name: "wiki", Path: "/wiki/{rest...}", Service: "wiki", Roles: []string{"agent", "editor"}}
	proxied.Defaults()
	const misspelled = `route GET /tickets asks for the role "agnet", which is not among the declared roles [admin agent]`
	for name, c := range map[string]struct {
		options gatewayfx.Options
		users   modules.Module
		issuers []auth.Issuer
		routes  []routes.Route
		want    []string
	}{
		"typed route":         {users: users, want: []string{misspelled}},
		"proxied route":       {users: users, routes: []routes.Route{proxied}, want: []string{misspelled, `route wiki asks for the role "editor"`}},
		"role of an issuer":   {users: users, issuers: []auth.Issuer{issuer}},
		"another user module": {users: modulestest.Fake(users)},
		"Identify":            {users: users, options: gatewayfx.Options{Identify: func(*http.Request) (p contract.Principal, _ error) { return p, nil }}},
		"Authenticator":       {users: users, options: gatewayfx.Options{Authenticator: func(builtin web.Authenticator) web.Authenticator { return builtin }}},
	} {
		gateway := gatewayfx.With(c.options)
		settings := kernel.Open(gateway).Settings().(*gatewayfx.Settings)
		settings.Issuers = c.issuers
		settings.Routes = c.routes
		placement := kernel.Placement{All: kernel.OpenAll(gateway, c.users, desk), Placed: []string{"gateway"},
			Settings: map[string]any{"gateway": settings}, Delivery: model.DefaultSettings()}
		err := placement.Wire(slog.New(slog.DiscardHandler), wiring.Invoke(func(*httpapi.API) {}),
			wiring.ExportValues(modules.Node{Name: "test", Dir: t.TempDir()}),
			wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() }))
		require.Equal(t, c.want != nil, err != nil, "%s: %v", name, err)
		for _, want := range c.want {
			require.ErrorContains(t, err, want, name)
		}
	}
}
