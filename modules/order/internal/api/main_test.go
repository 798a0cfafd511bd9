package api_test

import (
	"context"
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/configs"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/order/orderfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/web"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type object = map[string]any

// orderFields are the fields of an order in an HTTP response.
var orderFields = []string{"id", "user_id", "status", "currency", "items", "total", "created_at", "updated_at"}

// bookJSON is a valid order.
const bookJSON = `{"currency":"EUR","items":[{"sku":"book-1","quantity":2,"unit_price":1999},{"sku":"bag","quantity":1,"unit_price":999}]}`

// each runs a test in every mode, on a node with the gateway, this module and the real user module.
func each(t *testing.T, test func(*testing.T, *modulestest.Node)) {
	t.Helper()
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), orderfx.Module(), userfx.Module()}, test,
		modulestest.Settings("user", func(s *userfx.Settings) { s.Hashes = 2 }))
}

// eachWithStaleTokens is each with a gateway that still accepts revoked tokens, as it does for a moment after an account is deleted.
func eachWithStaleTokens(t *testing.T, test func(*testing.T, *modulestest.Node)) {
	t.Helper()
	gateway := gatewayfx.With(gatewayfx.Options{Authenticator: func(builtin web.Authenticator) *staleAuthenticator { return &staleAuthenticator{builtin: builtin} }})
	modulestest.Each(t, []modules.Module{gateway, orderfx.Module(), userfx.Module()}, test,
		modulestest.Settings("user", func(s *userfx.Settings) {
			s.Hashes = 2
			s.SignUpClosed = configs.False
		}))
}

// staleAuthenticator accepts every token that was valid once.
type staleAuthenticator struct {
	builtin web.Authenticator
	known   sync.Map
}

func (l *staleAuthenticator) Authenticate(ctx context.Context, token string) (contract.Principal, error) {
	if p, ok := l.known.Load(token); ok {
		return p.(contract.Principal), nil
	}
	p, err := l.builtin.Authenticate(ctx, token)
	if err == nil {
		l.known.Store(token, p)
	}
	return p, err
}

// signUpAdmin creates an admin and returns a token with that role.
func signUpAdmin(t *testing.T, n *modulestest.Node) (token string) {
	t.Helper()
	const email = "root@example.com"
	n.SignUp(t, email)
	_, err := modulestest.Client[user.Service](n, "user", contract.Node).Promote(t.Context(), user.PromoteRequest{Email: email})
	require.NoError(t, err)
	return n.SignIn(t, email)
}

// post sends a body, with an idempotency key if one is given.
func post(t *testing.T, n *modulestest.Node, path, token, key, body string) modulestest.Reply {
	t.Helper()
	r := modulestest.Request{Method: http.MethodPost, Path: path, Token: token}
	if body != "" {
		r.Body = body
	}
	if key != "" {
		r.Header = map[string]string{"Idempotency-Key": key}
	}
	return n.Do(t, r)
}

func get(t *testing.T, n *modulestest.Node, path, token string) modulestest.Reply {
	t.Helper()
	return n.Do(t, modulestest.Request{Method: http.MethodGet, Path: path, Token: token})
}

// place places bookJSON and returns the response.
func place(t *testing.T, n *modulestest.Node, token string) object {
	t.Helper()
	return post(t, n, "/orders", token, "", bookJSON).OK(t, http.StatusCreated, orderFields...)
}
