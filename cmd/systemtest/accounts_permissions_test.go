package systemtest

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// audience is the set of callers that may use an operation.
type audience int

const (
	// forAll is for everybody, even without a token.
	forAll audience = iota
	// forUsers is for every user, on their own data.
	forUsers
	// forOwners is for admins and the owner of the resource in the path. forOwnersHidden is the same, but others get 404 in place of
	// 403.
	forOwners
	forOwnersHidden
	// forAdmins is for admins only.
	forAdmins
	// forLeaseHolders is for admins, and for API keys with a scope for the service.
	forLeaseHolders
	// forRegistryReaders is for admins, and for API keys with a scope for any service.
	forRegistryReaders
	// These audiences exclude API keys. forSignedIn is for every user, forAccounts for the named account and for admins, and
	// forAccountOnly for the named account only.
	forSignedIn
	forAccounts
	forAccountOnly
)

// audiences has the audience of every operation in the OpenAPI document. A new operation fails the test until it is listed here.
var audiences = map[string]audience{
	"register": forAll, "sign-in": forAll, "get-keys": forAll, "get-health": forAll,
	"list-services": forRegistryReaders, "get-service": forRegistryReaders, "list-nodes": forRegistryReaders,
	"get-graph": forRegistryReaders, "list-targets": forRegistryReaders, "watch-services": forRegistryReaders,
	"request-reset": forAll, "reset-password": forAll, "get-reset-page": forAll,
	"request-verification": forAll, "verify-email": forAll, "get-verification-page": forAll, "check-link": forAll,
	"get-sign-in-page": forAll, "get-sign-up-page": forAll, "get-forgot-password-page": forAll, "get-second-factor-page": forAll,
	"get-security-page": forAll, "get-page-style": forAll, "get-sign-in-options": forAll,
	"begin-provider-sign-in": forAll, "return-from-provider": forAll, "sign-in-with-provider": forAll,
	"link-identity": forSignedIn, "list-identities": forSignedIn, "unlink-identity": forSignedIn,
	"get-current-user": forUsers, "place-order": forUsers, "list-orders": forUsers,
	"get-user": forOwners, "update-user": forOwners, "delete-user": forOwners,
	"get-order": forOwnersHidden, "cancel-order": forOwnersHidden,
	"refresh-session": forAll, "sign-out": forSignedIn, "list-sessions": forAccounts, "end-session": forAccounts, "end-sessions": forAccounts,
	"change-password": forAccountOnly, "set-roles": forAdmins, "suspend-user": forAdmins, "unsuspend-user": forAdmins,
	"sign-in-with-code": forAll, "begin-passkey-sign-in": forAll, "sign-in-with-passkey": forAll, "list-factors": forSignedIn,
	"begin-factor": forSignedIn, "add-factor": forSignedIn, "remove-factor": forSignedIn, "replace-recovery-codes": forSignedIn,
	"list-users": forAdmins, "confirm-order": forAdmins,
	"lease-instance": forLeaseHolders, "renew-lease": forLeaseHolders, "end-lease": forLeaseHolders,
}

// revokesTokens lists the operations that revoke access tokens.
var revokesTokens = map[string]bool{"sign-out": true, "end-sessions": true, "change-password": true}

// caller is a client's credentials and the rights that they give.
type caller struct {
	token string
	// email is used to sign in again. It is empty unless the token comes from a sign-in.
	email string
	// isOwner is true for Ada and her API keys; she owns the resources of the test. isAdmin is true for the admin role.
	isOwner, isAdmin bool
	// modules are the modules that an API key may use, or nil if the token is no API key. mayLease is true if the key may lease the
	// service shop.
	modules  []string
	mayLease bool
	// mayReadRegistry is true if the key may lease any service at all.
	mayReadRegistry bool
	// invalidToken is true if the token is missing or not valid.
	invalidToken bool
}

// wantStatus returns the status that the caller must get. 200 stands for any status other than 401 and 403.
func (c caller) wantStatus(a audience, module string) int {
	switch {
	case a == forAll:
		return 200
	case c.invalidToken:
		return 401
	case a == forRegistryReaders && c.mayReadRegistry:
		return 200
	case c.modules != nil && !strings.Contains(strings.Join(c.modules, " "), module) && (a != forLeaseHolders || !c.mayLease):
		return 403
	case a >= forSignedIn:
		if c.email != "" && (a == forSignedIn || c.isOwner || c.isAdmin && a == forAccounts) {
			return 200
		}
		return 403
	case c.isAdmin || a == forUsers || c.isOwner && (a == forOwners || a == forOwnersHidden) || c.mayLease && a == forLeaseHolders:
		return 200
	case a == forOwnersHidden:
		return 404
	default:
		return 403
	}
}

// TestOperationPermissions checks that every operation of the OpenAPI document admits exactly the intended callers, in one process and
// over the network.
func TestOperationPermissions(t *testing.T) {
	testenv.Slow(t)
	modulestest.Each(t, standardModules(), func(t *testing.T, node *modulestest.Node) {
		c := newAPIChecker(t, parseOperations(t, node.API.Document()))
		c.handler = node.API
		users := modulestest.Client[user.Service](node, "user", contract.Node)
		adaID, ada := c.signUp("ada@example.com")
		_, bob := c.signUp("bob@example.com")
		c.signUp("root@example.com")
		_, err := users.Promote(t.Context(), user.PromoteRequest{Email: "root@example.com"})
		require.NoError(t, err)
		root := c.signIn("root@example.com")
		key := func(owner string, scopes ...string) string {
			made, err := users.CreateAPIKey(t.Context(), user.CreateAPIKeyRequest{Email: owner, Name: strings.NewReplacer(":", " ", "*", "all").Replace(strings.Join(scopes, " ")), Scopes: scopes})
			require.NoError(t, err)
			return string(made.Text)
		}
		refresh := refreshBody(c.newSession("bob@example.com"))
		all := []string{"user", "order", "registry"}
		callers := map[string]caller{
			"nobody":                      {invalidToken: true},
			"a token that is none":        {token: "x.y.z", invalidToken: true},
			"an API key that is none":     {token: user.APIKeyPrefix + strings.Repeat("a", 57), invalidToken: true},
			"the owner":                   {token: ada, email: "ada@example.com", isOwner: true},
			"somebody else":               {token: bob, email: "bob@example.com"},
			"an admin":                    {token: root, email: "root@example.com", isAdmin: true},
			"the owner's key for all":     {token: key("ada@example.com", "*"), isOwner: true, modules: all},
			"the owner's key for order":   {token: key("ada@example.com", "module:order"), isOwner: true, modules: []string{"order"}},
			"the owner's key for user":    {token: key("ada@example.com", "module:user"), isOwner: true, modules: []string{"user"}},
			"the owner's key for a route": {token: key("ada@example.com", "route:get-nothing"), isOwner: true, modules: []string{}},
			"somebody else's key for all": {token: key("bob@example.com", "*"), modules: all},
			"an admin's key for all":      {token: key("root@example.com", "*"), modules: all},
			"a key that leases shop":      {token: key("bob@example.com", "registry:shop"), modules: []string{}, mayLease: true, mayReadRegistry: true},
			"a key that leases another":   {token: key("bob@example.com", "registry:shop2"), modules: []string{}, mayReadRegistry: true},
		}
		last := slices.DeleteFunc(slices.Clone(c.ops), func(op operation) bool { return !revokesTokens[op.id] })
		for _, op := range append(slices.DeleteFunc(slices.Clone(c.ops), func(op operation) bool { return revokesTokens[op.id] }), last...) {
			for who, caller := range callers {
				a, known := audiences[op.id]
				require.True(t, known, "who may use %s is not said here", op.id)
				if op.id == "watch-services" {
					continue // the stream never ends; TestClosedRegistry has its readers
				}
				r := sampleRequest(t, op)
				if r.token = caller.token; caller.email != "" && revokesTokens[op.id] {
					r.token = c.signIn(caller.email)
				}
				name := strings.ReplaceAll(who, " ", "-")
				switch {
				case op.id == "refresh-session":
					r.body = strings.NewReader(refresh)
				case a == forAccounts:
					r.path += "?user_id=" + adaID
				case strings.HasPrefix(r.path, "/registry/"): // each caller gets its own instance, so that ownership plays no part
					r.path = strings.Replace(r.path, "/instances/1", "/instances/"+name, 1)
				case strings.HasPrefix(op.path, "/users/{id}"):
					id := adaID
					if op.id == "suspend-user" && caller.isAdmin { // Ada's tokens must stay valid
						id, _ = c.signUp("suspended@example.com")
					}
					if op.id == "delete-user" { // use an account that may be deleted
						if caller.isOwner {
							continue // the caller does not own that account
						}
						id, _ = c.signUp("gone-" + name + "@example.com")
					}
					r.path = strings.Replace(r.path, "u1", id, 1)
				case strings.HasPrefix(r.path, "/orders/"):
					order := c.expect(201, apiRequest{method: http.MethodPost, path: "/orders", token: ada, body: strings.NewReader(oneBookOrder)})
					r.path = strings.Replace(r.path, "o1", c.decodeBody(order.Body)["id"].(string), 1)
				}
				module := map[string]string{"orders": "order", "users": "user", "sessions": "user", "registry": "registry"}[strings.Split(r.path, "/")[1]]
				w := c.send(r)
				got, want := w.Code, caller.wantStatus(a, module)
				if op.id == "refresh-session" && got == 200 {
					refresh = refreshBody(c.decodeBody(w.Body))
				}
				if strings.Contains(w.Body.String(), `"sign_in_expired"`) {
					got = 200 // the caller was admitted, but the sample has no valid ticket
				}
				if want == 200 {
					require.NotContains(t, []int{401, 403}, got, "%s asks for %s", who, op.id)
					continue
				}
				require.Equal(t, want, got, "%s asks for %s", who, op.id)
				if op.id == "list-users" {
					c.expect(want, apiRequest{method: http.MethodGet, path: "/users?email=ada@example.com", token: r.token})
				}
			}
		}
	})
}
