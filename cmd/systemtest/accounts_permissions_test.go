package systemtest

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/modulestest/testenv"
	"holon/modules/user"
	"holon/transport/contract"
)

// audience is who may use an operation, beside the codes that its document has.
type audience int

const (
	// forAll is for everybody, also without a token.
	forAll audience = iota
	// forUsers is for every user, about what is theirs.
	forUsers
	// forOwners is for the owner of what the path names, and for admins; forOwnersAlone is that, and 404 for others.
	forOwners
	forOwnersAlone
	// forAdmins is for admins alone.
	forAdmins
	// forLessees is for admins, and for API keys with a scope for the service.
	forLessees
	// These refuse API keys: forSignedIn is for every user, forAccounts for the account that is named and for admins, and forAccountAlone for
	// that account only.
	forSignedIn
	forAccounts
	forAccountAlone
)

// audiences has every operation of the document: a new one fails the test until it is here.
var audiences = map[string]audience{
	"register": forAll, "sign-in": forAll, "get-keys": forAll, "get-health": forAll, "list-services": forAll, "get-service": forAll, "list-nodes": forAll,
	"get-graph": forAll, "list-targets": forAll, "watch-services": forAll,
	"request-reset": forAll, "reset-password": forAll, "get-reset-page": forAll,
	"request-verification": forAll, "verify-email": forAll, "get-verification-page": forAll,
	"place-order": forUsers, "list-orders": forUsers,
	"get-user": forOwners, "update-user": forOwners, "delete-user": forOwners,
	"get-order": forOwnersAlone, "cancel-order": forOwnersAlone,
	"refresh-session": forAll, "sign-out": forSignedIn, "list-sessions": forAccounts, "end-session": forAccounts, "end-sessions": forAccounts,
	"change-password": forAccountAlone, "set-roles": forAdmins,
	"list-users": forAdmins, "confirm-order": forAdmins,
	"lease-instance": forLessees, "renew-lease": forLessees, "end-lease": forLessees,
}

// ending are the operations that end access tokens.
var ending = map[string]bool{"sign-out": true, "end-sessions": true, "change-password": true}

// caller is somebody who asks, and what holds for them.
type caller struct {
	token string
	// email is how to sign in again, for those who have signed in.
	email string
	// self is who owns what Ada does: she herself, and her API keys. admin has the role.
	self, admin bool
	// modules are those that an API key is for, nil for everybody who needs none; leases says that it may lease the service shop.
	modules []string
	leases  bool
	// bad is no good token.
	bad bool
}

// want is the answer's class: 200 for any that is no refusal of the caller.
func (c caller) want(a audience, module string) int {
	switch {
	case a == forAll:
		return 200
	case c.bad:
		return 401
	case c.modules != nil && !strings.Contains(strings.Join(c.modules, " "), module) && (a != forLessees || !c.leases):
		return 403
	case a >= forSignedIn:
		if c.email != "" && (a == forSignedIn || c.self || c.admin && a == forAccounts) {
			return 200
		}
		return 403
	case c.admin || a == forUsers || c.self && (a == forOwners || a == forOwnersAlone) || c.leases && a == forLessees:
		return 200
	case a == forOwnersAlone:
		return 404
	default:
		return 403
	}
}

// TestWhoMayDoWhat asks for every operation of the OpenAPI document as every kind of caller, in one process and over the network.
func TestWhoMayDoWhat(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	modulestest.Each(t, tested.Modules, func(t *testing.T, node *modulestest.Node) {
		c := newCensus(t, operations(t, node.API.Document()))
		c.h = node.API
		users := modulestest.Client[user.Service](node, "user", contract.Node)
		adaID, ada := c.join("ada@example.com")
		_, bob := c.join("bob@example.com")
		c.join("root@example.com")
		_, err := users.Promote(t.Context(), user.PromoteRequest{Email: "root@example.com"})
		require.NoError(t, err)
		root := c.signIn("root@example.com")
		key := func(owner string, scopes ...string) string {
			made, err := users.CreateAPIKey(t.Context(), user.CreateAPIKeyRequest{Email: owner, Name: strings.NewReplacer(":", " ", "*", "all").Replace(strings.Join(scopes, " ")), Scopes: scopes})
			require.NoError(t, err)
			return string(made.Text)
		}
		refresh := refreshBody(c.session("bob@example.com"))
		all := []string{"user", "order", "registry"}
		callers := map[string]caller{
			"nobody":                      {bad: true},
			"a token that is none":        {token: "x.y.z", bad: true},
			"an API key that is none":     {token: user.APIKeyPrefix + strings.Repeat("a", 57), bad: true},
			"the owner":                   {token: ada, email: "ada@example.com", self: true},
			"somebody else":               {token: bob, email: "bob@example.com"},
			"an admin":                    {token: root, email: "root@example.com", admin: true},
			"the owner's key for all":     {token: key("ada@example.com", "*"), self: true, modules: all},
			"the owner's key for order":   {token: key("ada@example.com", "module:order"), self: true, modules: []string{"order"}},
			"the owner's key for user":    {token: key("ada@example.com", "module:user"), self: true, modules: []string{"user"}},
			"the owner's key for a route": {token: key("ada@example.com", "route:get-nothing"), self: true, modules: []string{}},
			"somebody else's key for all": {token: key("bob@example.com", "*"), modules: all},
			"an admin's key for all":      {token: key("root@example.com", "*"), modules: all},
			"a key that leases shop":      {token: key("bob@example.com", "registry:shop"), modules: []string{}, leases: true},
			"a key that leases another":   {token: key("bob@example.com", "registry:shop2"), modules: []string{}},
		}
		last := slices.DeleteFunc(slices.Clone(c.ops), func(op operation) bool { return !ending[op.id] })
		for _, op := range append(slices.DeleteFunc(slices.Clone(c.ops), func(op operation) bool { return ending[op.id] }), last...) {
			for who, caller := range callers {
				a, known := audiences[op.id]
				require.True(t, known, "who may use %s is not said here", op.id)
				if op.id == "watch-services" {
					continue // it has no end, and is for all as the others are
				}
				r := sampleOf(t, op)
				if r.token = caller.token; caller.email != "" && ending[op.id] {
					r.token = c.signIn(caller.email)
				}
				name := strings.ReplaceAll(who, " ", "-")
				switch {
				case op.id == "refresh-session":
					r.body = strings.NewReader(refresh)
				case a == forAccounts:
					r.path += "?user_id=" + adaID
				case strings.HasPrefix(r.path, "/registry/"): // an instance of their own: those of others are another matter
					r.path = strings.Replace(r.path, "/instances/1", "/instances/"+name, 1)
				case strings.HasPrefix(op.path, "/users/{id}"):
					id := adaID
					if op.id == "delete-user" { // of an account that may go
						if caller.self {
							continue // it is not theirs
						}
						id, _ = c.join("gone-" + name + "@example.com")
					}
					r.path = strings.Replace(r.path, "u1", id, 1)
				case strings.HasPrefix(r.path, "/orders/"):
					order := c.expect(201, request{method: http.MethodPost, path: "/orders", token: ada, body: strings.NewReader(oneBook)})
					r.path = strings.Replace(r.path, "o1", c.body(order.Body)["id"].(string), 1)
				}
				module := map[string]string{"orders": "order", "users": "user", "sessions": "user", "registry": "registry"}[strings.Split(r.path, "/")[1]]
				w := c.ask(r)
				got, want := w.Code, caller.want(a, module)
				if op.id == "refresh-session" && got == 200 {
					refresh = refreshBody(c.body(w.Body))
				}
				if want == 200 {
					require.NotContains(t, []int{401, 403}, got, "%s asks for %s", who, op.id)
					continue
				}
				require.Equal(t, want, got, "%s asks for %s", who, op.id)
			}
		}
	})
}
