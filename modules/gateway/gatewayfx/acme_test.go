package gatewayfx_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/kernel"
)

func TestACMESettings(t *testing.T) {
	t.Parallel()
	settings := func(change func(*gatewayfx.ACME)) *gatewayfx.Settings {
		s := kernel.Open(gatewayfx.Module()).Settings().(*gatewayfx.Settings)
		s.ACME.Hosts, s.ACME.AcceptTerms = []string{"shop.example.com", "xn--bcher-kva.example"}, true
		change(&s.ACME)
		return s
	}
	require.NoError(t, settings(func(*gatewayfx.ACME) {}).Validate())
	require.NoError(t, settings(func(a *gatewayfx.ACME) { a.EABKeyID, a.EABHMACKey = "kid", "+/8=" }).Validate())
	hosts := func(hosts ...string) func(*gatewayfx.ACME) {
		return func(a *gatewayfx.ACME) { a.Hosts = hosts }
	}
	for says, change := range map[string]func(*gatewayfx.ACME){
		`such as shop.example.com, not "*.example.com"`:    hosts("*.example.com"),
		`such as shop.example.com, not "10.0.0.1"`:         hosts("10.0.0.1"),
		`such as shop.example.com, not "shop.example:443"`: hosts("shop.example:443"),
		`such as shop.example.com, not "Shop.example"`:     hosts("Shop.example"),
		`such as shop.example.com, not "../shop"`:          hosts("../shop"),
		`such as shop.example.com, not ""`:                 hosts(""),
		`such as shop.example.com, not "a.`:                hosts(strings.Repeat("a.", 130) + "example"),
		`acme.hosts has "a.example" twice`:                 hosts("a.example", "a.example"),
		"acme.accept_terms must be true":                   func(a *gatewayfx.ACME) { a.AcceptTerms = false },
		"go together":                                      func(a *gatewayfx.ACME) { a.EABKeyID = "kid" },
		"give both or none":                                func(a *gatewayfx.ACME) { a.EABHMACKeyFile = "key" },
		"are both set":                                     func(a *gatewayfx.ACME) { a.EABKeyID, a.EABHMACKey, a.EABHMACKeyFile = "kid", "a2V5", "key" },
		"in base64url":                                     func(a *gatewayfx.ACME) { a.EABKeyID, a.EABHMACKey = "kid", "not a key!" },
		"acme.email":                                       func(a *gatewayfx.ACME) { a.Email = "Ada <ada@example.com>" },
		"acme.directory":                                   func(a *gatewayfx.ACME) { a.Directory = "http://issuer.example/directory" },
	} {
		require.ErrorContains(t, settings(change).Validate(), says)
	}
	require.NoError(t, settings(func(a *gatewayfx.ACME) { *a = gatewayfx.ACME{} }).Validate(), "off")
}
