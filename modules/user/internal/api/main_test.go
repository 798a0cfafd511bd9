package api_test

import (
	"net/http"
	"slices"
	"testing"

	"go.uber.org/goleak"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user/userfx"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// profileFields are the fields of an account in an HTTP response.
var profileFields = []string{"id", "name", "email", "created_at", "updated_at"}

// shopProfileFields are those in a program with the shop.
var shopProfileFields = append(slices.Clip(profileFields), "order_count", "order_totals")

// sessionFields are the fields of the response to a sign-in.
var sessionFields = []string{"access_token", "token_type", "expires_in", "refresh_token", "session_id", "user_id"}

// each runs a test in every mode, on a node with the gateway and this module.
func each(t *testing.T, test func(*testing.T, *modulestest.Node)) {
	t.Helper()
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), userfx.Module()}, test,
		modulestest.Settings("user", func(s *userfx.Settings) { s.KeyLead, s.Hashes = 0, 2 }))
}

func get(t *testing.T, n *modulestest.Node, path, token string) modulestest.Reply {
	t.Helper()
	return n.Do(t, modulestest.Request{Method: http.MethodGet, Path: path, Token: token})
}
