package api_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/web"
)

// In the mode Wire, the user module runs on another node than the gateway.
func TestSignUpIsClosedBesideOtherUsers(t *testing.T) {
	t.Parallel()
	keys := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(keys.Close)
	issuer := gatewayfx.Issuer{Name: "acme", Issuer: "https://id.example.com", Audience: "shop", JWKS: keys.URL}
	issuer.Defaults()
	identify := func(*http.Request) (contract.Principal, error) { return contract.Principal{}, nil }
	for name, c := range map[string]struct {
		options gatewayfx.Options
		issuers []gatewayfx.Issuer
		setting configs.AutoBool
	}{
		"issuer":        {issuers: []gatewayfx.Issuer{issuer}},
		"Identify":      {options: gatewayfx.Options{Identify: identify}},
		"Authenticator": {options: gatewayfx.Options{Authenticator: func(builtin web.Authenticator) web.Authenticator { return builtin }}},
		"opened":        {issuers: []gatewayfx.Issuer{issuer}, setting: configs.False},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			modulestest.Each(t, []modules.Module{gatewayfx.With(c.options), userfx.Module()}, func(t *testing.T, n *modulestest.Node) {
				signUp := modulestest.Request{Method: http.MethodPost, Path: "/users",
					Body: object{"name": "Eve", "email": "eve@example.com", "password": modulestest.Password}}
				if c.setting != configs.False {
					refusal := n.Do(t, signUp).Problem(t, http.StatusForbidden, "sign_up_closed")
					require.Contains(t, refusal["hint"], "user.sign_up_closed: false")
					_, signUp.Token = n.SignUpAs(t, "root@example.com", contract.RoleAdmin)
				}
				n.Do(t, signUp).OK(t, http.StatusCreated, profileFields...)
			},
				modulestest.Settings("gateway", func(s *gatewayfx.Settings) { s.Issuers = c.issuers }),
				modulestest.Settings("user", func(s *userfx.Settings) { s.SignUpClosed = c.setting }))
		})
	}
}
