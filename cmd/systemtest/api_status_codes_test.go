package systemtest

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/order"
	"holon/modules/order/orderfx"
	"holon/modules/registry"
	"holon/modules/registry/registryfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// sampleRequests has a valid request for each operation, without a token or a body.
var sampleRequests = map[string]apiRequest{
	"register":      {method: "POST", path: "/users"},
	"sign-in":       {method: "POST", path: "/sessions"},
	"get-keys":      {method: "GET", path: "/.well-known/jwks.json"},
	"list-users":    {method: "GET", path: "/users"},
	"get-user":      {method: "GET", path: "/users/u1"},
	"update-user":   {method: "PATCH", path: "/users/u1"},
	"delete-user":   {method: "DELETE", path: "/users/u1"},
	"place-order":   {method: "POST", path: "/orders"},
	"list-orders":   {method: "GET", path: "/orders"},
	"get-order":     {method: "GET", path: "/orders/o1"},
	"confirm-order": {method: "POST", path: "/orders/o1/confirm"},
	"cancel-order":  {method: "POST", path: "/orders/o1/cancel"},
	"get-health":    {method: "GET", path: "/health"},
	"list-services": {method: "GET", path: "/registry/services"},
	"get-service":   {method: "GET", path: "/registry/services/user"},

	"list-nodes":     {method: "GET", path: "/registry/nodes"},
	"get-graph":      {method: "GET", path: "/registry/graph"},
	"list-targets":   {method: "GET", path: "/registry/prometheus"},
	"watch-services": {method: "GET", path: "/registry/watch"},
	"lease-instance": {method: "PUT", path: "/registry/services/shop/instances/1"},
	"renew-lease":    {method: "POST", path: "/registry/services/shop/instances/1/heartbeat"},
	"end-lease":      {method: "DELETE", path: "/registry/services/shop/instances/1"},

	"get-current-user": {method: "GET", path: "/users/me"},

	"sign-in-with-code":      {method: "POST", path: "/sessions/second-factor"},
	"begin-passkey-sign-in":  {method: "POST", path: "/sessions/passkey/challenge"},
	"sign-in-with-passkey":   {method: "POST", path: "/sessions/passkey"},
	"list-factors":           {method: "GET", path: "/users/me/factors"},
	"begin-factor":           {method: "POST", path: "/users/me/factors/challenge"},
	"add-factor":             {method: "POST", path: "/users/me/factors"},
	"remove-factor":          {method: "DELETE", path: "/users/me/factors/f1"},
	"replace-recovery-codes": {method: "POST", path: "/users/me/recovery-codes"},

	"refresh-session": {method: "POST", path: "/sessions/refresh"},
	"list-sessions":   {method: "GET", path: "/sessions"},
	"sign-out":        {method: "DELETE", path: "/sessions/current"},
	"end-session":     {method: "DELETE", path: "/sessions/s1"},
	"end-sessions":    {method: "DELETE", path: "/sessions"},
	"change-password": {method: "PUT", path: "/users/u1/password"},
	"set-roles":       {method: "PUT", path: "/users/u1/roles"},
	"suspend-user":    {method: "PUT", path: "/users/u1/suspension"},
	"unsuspend-user":  {method: "DELETE", path: "/users/u1/suspension"},

	"request-reset":         {method: "POST", path: "/users/reset-link"},
	"get-reset-page":        {method: "GET", path: "/users/reset-password"},
	"reset-password":        {method: "POST", path: "/users/reset-password"},
	"request-verification":  {method: "POST", path: "/users/verification-link"},
	"get-verification-page": {method: "GET", path: "/users/verify-email"},
	"verify-email":          {method: "POST", path: "/users/verify-email"},
	"check-link":            {method: "POST", path: "/users/check-link"},

	"begin-provider-sign-in": {method: "POST", path: "/sessions/providers/acme/challenge"},
	"return-from-provider":   {method: "GET", path: "/sessions/providers/acme/callback"},
	"sign-in-with-provider":  {method: "POST", path: "/sessions/providers/acme"},
	"link-identity":          {method: "POST", path: "/users/me/identities"},
	"list-identities":        {method: "GET", path: "/users/me/identities"},
	"unlink-identity":        {method: "DELETE", path: "/users/me/identities/i1"},

	"get-sign-in-options":      {method: "GET", path: "/sessions/options"},
	"get-sign-in-page":         {method: "GET", path: "/users/sign-in"},
	"get-sign-up-page":         {method: "GET", path: "/users/sign-up"},
	"get-forgot-password-page": {method: "GET", path: "/users/forgot-password"},
	"get-second-factor-page":   {method: "GET", path: "/users/second-factor"},
	"get-security-page":        {method: "GET", path: "/users/security"},
	"get-page-style":           {method: "GET", path: "/users/pages.css"},
}

// codesTestedElsewhere lists the documented status codes that apiChecker does not produce:
//   - Streams never end. TestRegistryWatchers and package watch test them.
//   - TestOperationPermissions tests API keys with the wrong scope.
//   - The tests of the user module cover too many wrong attempts, a closed sign-up and pending addresses.
//   - The built-in pages ignore unknown parameters, so nothing makes them respond with 422.
//   - The tests of the user module also cover second factors and providers, whose routes need an authenticator or a provider.
//   - TestDrain covers a node that is not ready.
//   - A deleted account gets 404 only until the gateway learns of the deletion. The modules test that.
//   - Only gateways of earlier releases respond to get-keys with 422, and to sign-out with 404.
var codesTestedElsewhere = map[string][]int{
	"get-sign-in-page": {422}, "get-sign-up-page": {422}, "get-forgot-password-page": {422}, "get-second-factor-page": {422},
	"get-security-page": {422}, "get-reset-page": {422}, "get-verification-page": {422}, "get-page-style": {422},
	"begin-provider-sign-in": {200, 401, 403, 404}, "return-from-provider": {303, 422}, "sign-in-with-provider": {201, 401, 403, 404, 409, 429},
	"link-identity": {201, 403, 404, 409, 429}, "list-identities": {200, 403, 404}, "unlink-identity": {200, 403, 404, 409},
	"sign-in-with-code": {201, 401, 403, 429}, "begin-passkey-sign-in": {200, 401, 404, 409}, "sign-in-with-passkey": {201, 401, 403, 409},
	"list-factors": {200, 403, 404}, "begin-factor": {200, 401, 403, 404, 409}, "add-factor": {201, 401, 403, 404, 409},
	"remove-factor": {200, 403, 404, 409}, "replace-recovery-codes": {200, 403, 404, 409},
	"get-health": {503}, "list-targets": {200}, "register": {403, 429}, "sign-in": {403, 429}, "update-user": {429}, "watch-services": {200, 429},
	"sign-out": {403, 404}, "change-password": {404, 429}, "place-order": {403, 404}, "get-order": {403}, "cancel-order": {403},
	"get-keys": {422}, "verify-email": {409}, "get-current-user": {403, 404},
}

var sampleBodies = map[string]string{
	"register":    `{"name":"Ada","email":"ada@example.com","password":"correct horse"}`,
	"sign-in":     `{"email":"ada@example.com","password":"correct horse"}`,
	"update-user": `{"name":"Ada"}`,
	"place-order": oneBookOrder,

	"lease-instance": sampleLease,

	"sign-in-with-code":     `{"sign_in_token":"none","code":"123456"}`,
	"begin-passkey-sign-in": `{}`,
	"sign-in-with-passkey":  `{"ticket":"none","credential":{}}`,
	"begin-factor":          `{"kind":"totp"}`,
	"add-factor":            `{"ticket":"none","code":"123456"}`,

	"begin-provider-sign-in": `{}`,
	"sign-in-with-provider":  `{"ticket":"none","response":"none"}`,
	"link-identity":          `{"ticket":"none","response":"none"}`,

	"refresh-session": `{"refresh_token":"none"}`,
	"change-password": `{"current_password":"correct horse","password":"correct horse"}`,
	"set-roles":       `{"roles":[]}`,

	"request-reset":        `{"email":"ada@example.com"}`,
	"reset-password":       `{"token":"none","password":"correct horse"}`,
	"request-verification": `{"email":"ada@example.com"}`,
	"verify-email":         `{"token":"none"}`,
	"check-link":           `{"token":"none"}`,
}

const sampleLease = `{"address":"10.0.0.1:80"}`

// sampleRequest returns the sample request of an operation, with its body.
func sampleRequest(t *testing.T, op operation) apiRequest {
	t.Helper()
	r, ok := sampleRequests[op.id]
	require.True(t, ok, "operation %s has no sample here", op.id)
	if body := sampleBodies[op.id]; body != "" {
		r.body = strings.NewReader(body)
	}
	return r
}

// TestEveryDocumentedCode checks that the API returns every status code that the OpenAPI document lists, and no other.
func TestEveryDocumentedCode(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	node := modulestest.Start(t, modulestest.InProcess, standardModules())
	c := newAPIChecker(t, parseOperations(t, node.API.Document()))
	c.handler = node.API
	people := c.checkModuleResponses(func(email string) {
		_, err := modulestest.Client[user.Service](node, "user", contract.Node).Promote(t.Context(), user.PromoteRequest{Email: email})
		require.NoError(t, err)
	})
	c.checkBadRequests(people)
	c.checkMailLinks(node.Dir)
	c.expect(200, sampleRequests["get-sign-in-options"])
	c.checkUnavailable(node, people)
	c.checkTimeoutOrFullDisk(408, time.Minute)
	c.checkTimeoutOrFullDisk(504, 20*time.Millisecond)
	c.checkTimeoutOrFullDisk(507, time.Minute)
	c.requireAllCodesSeen()
}

// testAccounts has the tokens of an admin and of two ordinary users, and the ids of the users.
type testAccounts struct{ admin, ada, bob, adaID, bobID string }

func (c *apiChecker) decodeBody(w interface{ Bytes() []byte }) map[string]any {
	var m map[string]any
	require.NoError(c.t, json.Unmarshal(w.Bytes(), &m))
	return m
}

func (c *apiChecker) signUp(email string) (id, token string) {
	c.t.Helper()
	w := c.expect(201, apiRequest{method: "POST", path: "/users",
		body: strings.NewReader(`{"name":"N","email":"` + email + `","password":"correct horse"}`)})
	return c.decodeBody(w.Body)["id"].(string), c.signIn(email)
}

func (c *apiChecker) signIn(email string) string {
	c.t.Helper()
	return c.newSession(email)["access_token"].(string)
}

func refreshBody(session map[string]any) string {
	return `{"refresh_token":"` + session["refresh_token"].(string) + `"}`
}

func (c *apiChecker) newSession(email string) map[string]any {
	c.t.Helper()
	w := c.expect(201, apiRequest{method: "POST", path: "/sessions",
		body: strings.NewReader(`{"email":"` + email + `","password":"correct horse"}`)})
	return c.decodeBody(w.Body)
}

// checkModuleResponses produces the responses that the modules decide, and returns the accounts that it has created.
func (c *apiChecker) checkModuleResponses(promote func(email string)) testAccounts {
	c.t.Helper()
	var p testAccounts
	p.adaID, p.ada = c.signUp("ada@example.com")
	p.bobID, p.bob = c.signUp("bob@example.com")
	c.signUp("root@example.com")
	promote("root@example.com")
	p.admin = c.signIn("root@example.com")

	send := func(code int, method, path, token, body string, headers ...string) map[string]any {
		c.t.Helper()
		r := apiRequest{method: method, path: path, token: token, headers: headers}
		if body != "" {
			r.body = strings.NewReader(body)
		}
		w := c.expect(code, r)
		if w.Body.Len() == 0 {
			return nil
		}
		return c.decodeBody(w.Body)
	}
	send(409, "POST", "/users", "", sampleBodies["register"])
	send(401, "POST", "/sessions", "", `{"email":"ada@example.com","password":"wrong"}`)
	send(200, "GET", "/.well-known/jwks.json", "", "")
	send(200, "GET", "/sessions/options", "", "")
	send(200, "GET", "/health", "", "")
	send(200, "GET", "/registry/services", p.admin, "")
	send(200, "GET", "/registry/services/user", p.admin, "")
	send(404, "GET", "/registry/services/nobody", p.admin, "")
	send(200, "GET", "/registry/nodes", p.admin, "")
	send(200, "GET", "/registry/graph", p.admin, "")
	for _, path := range []string{"services", "services/user", "nodes", "graph", "prometheus", "watch"} {
		send(403, "GET", "/registry/"+path, p.ada, "")
	}
	for _, path := range []string{"services", "services/user", "nodes", "graph"} {
		send(304, "GET", "/registry/"+path, p.admin, "", "If-None-Match", "*")
	}
	const shop = "/registry/services/shop/instances/1"
	send(200, "PUT", shop, p.admin, sampleLease)
	send(403, "PUT", shop, p.ada, sampleLease)
	send(409, "PUT", "/registry/services/user/instances/1", p.admin, sampleLease)
	send(200, "POST", shop+"/heartbeat", p.admin, "")
	send(403, "POST", shop+"/heartbeat", p.ada, "")
	send(403, "DELETE", shop, p.ada, "")
	send(204, "DELETE", shop, p.admin, "")
	send(404, "POST", shop+"/heartbeat", p.admin, "")

	self, other := "/users/"+p.adaID, "/users/"+p.bobID
	send(200, "GET", "/users", p.admin, "")
	send(403, "GET", "/users", p.ada, "")
	send(200, "GET", self, p.ada, "")
	send(403, "GET", other, p.ada, "")
	send(404, "GET", "/users/nobody", p.admin, "")
	send(200, "PATCH", self, p.ada, `{"name":"Augusta"}`)
	send(403, "PATCH", other, p.ada, `{"name":"Mallory"}`)
	send(404, "PATCH", "/users/nobody", p.admin, `{"name":"Nobody"}`)
	send(409, "PATCH", self, p.ada, `{"email":"BOB@example.com"}`)
	send(200, "GET", "/users/me", p.ada, "")
	send(412, "PATCH", self, p.ada, `{"name":"Ada"}`, "If-Match", `"v1"`)
	send(412, "DELETE", self, p.ada, "", "If-Match", `"v1"`)
	send(403, "DELETE", other, p.ada, "")
	send(404, "DELETE", "/users/nobody", p.admin, "")

	send(403, "GET", "/orders?user_id="+p.adaID, p.bob, "")
	send(200, "GET", "/orders", p.ada, "")
	first := "/orders/" + send(201, "POST", "/orders", p.ada, oneBookOrder)["id"].(string)
	second := "/orders/" + send(201, "POST", "/orders", p.ada, oneBookOrder)["id"].(string)
	send(200, "GET", first, p.ada, "")
	send(404, "GET", first, p.bob, "")
	send(403, "POST", first+"/confirm", p.ada, "")
	send(404, "POST", "/orders/nothing/confirm", p.admin, "")
	send(200, "POST", first+"/confirm", p.admin, "")
	send(409, "POST", first+"/confirm", p.admin, "")
	send(404, "POST", second+"/cancel", p.bob, "")
	send(200, "POST", second+"/cancel", p.ada, "")
	send(409, "POST", second+"/cancel", p.ada, "")

	// No token is used after its revocation, because the gateway may learn of that at any moment.
	gone, token := c.signUp("gone@example.com")
	account, theirs := "/users/"+gone, "?user_id="+gone
	send(200, "PUT", account+"/roles", p.admin, `{"roles":[]}`)
	send(403, "PUT", account+"/roles", token, `{"roles":[]}`)
	send(404, "PUT", "/users/nobody/roles", p.admin, `{"roles":[]}`)
	send(403, "PUT", account+"/password", p.admin, sampleBodies["change-password"])
	session := send(200, "PUT", account+"/password", token, sampleBodies["change-password"])
	session = send(200, "POST", "/sessions/refresh", "", refreshBody(session))
	send(200, "GET", "/sessions"+theirs, p.admin, "")
	for _, r := range []apiRequest{sampleRequests["list-sessions"], sampleRequests["end-session"], sampleRequests["end-sessions"]} {
		send(403, r.method, r.path+theirs, p.ada, "")
		send(404, r.method, r.path+"?user_id=nobody", p.admin, "")
	}
	send(204, "DELETE", "/sessions/"+session["session_id"].(string), session["access_token"].(string), "")
	send(401, "POST", "/sessions/refresh", "", refreshBody(session))
	send(204, "DELETE", "/sessions/current", c.signIn("gone@example.com"), "")
	send(204, "DELETE", "/sessions"+theirs, p.admin, "")
	for _, method := range []string{"PUT", "DELETE"} {
		send(200, method, account+"/suspension", p.admin, "")
		send(403, method, account+"/suspension", p.ada, "")
		send(404, method, "/users/nobody/suspension", p.admin, "")
	}
	send(204, "DELETE", account, p.admin, "")
	return p
}

// checkBadRequests sends each operation the invalid requests that the gateway refuses.
func (c *apiChecker) checkBadRequests(p testAccounts) {
	c.t.Helper()
	large := `{"x":"` + strings.Repeat("x", 1<<20) + `"}`
	c.expect(422, apiRequest{method: "GET", path: "/health?ready=maybe"})
	for _, op := range c.ops {
		with := func(change func(*apiRequest)) apiRequest {
			r := sampleRequest(c.t, op)
			r.token = p.ada
			if op.id == "list-users" {
				r.token = p.admin
			}
			change(&r)
			return r
		}
		unknown := 422
		if op.id == "get-health" || op.id == "get-keys" || strings.Contains(op.id, "-page") {
			unknown = 200 // monitors and JWT libraries add cache breakers, and mail services add trackers to links
		}
		if op.id == "return-from-provider" {
			unknown = 404 // providers add parameters of their own, and this program has no provider
		}
		c.expect(unknown, with(func(r *apiRequest) { r.path += "?no=such" }))
		if op.secured {
			c.expect(401, with(func(r *apiRequest) { r.token = "" }))
		}
		if op.hasBody {
			c.expect(400, with(func(r *apiRequest) { r.body = strings.NewReader(`{"name"`) }))
			c.expect(413, with(func(r *apiRequest) { r.body = strings.NewReader(large) }))
			c.expect(415, with(func(r *apiRequest) { r.headers = []string{"Content-Type", "text/plain"} }))
		}
		if slices.Contains(op.codes, 413) && !op.hasBody { // the body is read anyway: the request may have an idempotency key
			var key []string
			if op.hasIdempotencyKey {
				key = []string{"Idempotency-Key", "k"}
			}
			c.expect(400, with(func(r *apiRequest) { r.headers, r.body = key, brokenBody{} }))
			c.expect(413, with(func(r *apiRequest) { r.headers, r.body = key, strings.NewReader(large) }))
		}
	}
}

// checkUnavailable withdraws all modules but the gateway, and checks that their operations respond with 503.
func (c *apiChecker) checkUnavailable(node *modulestest.Node, p testAccounts) {
	c.t.Helper()
	for _, module := range testedProgram.ModuleNames() {
		if module != "gateway" {
			node.Withdraw(module)
		}
	}
	for _, op := range c.ops {
		if op.id != "get-health" && slices.Contains(op.codes, 503) {
			r := sampleRequest(c.t, op)
			r.token = p.admin
			w := c.expect(503, r)
			require.NotEmpty(c.t, w.Header().Get("Retry-After"))
		}
	}
}

// checkTimeoutOrFullDisk produces 408, 504 or 507 with fake modules behind the real contracts. The storage tests fill a real disk.
func (c *apiChecker) checkTimeoutOrFullDisk(code int, requestTimeout time.Duration) {
	c.t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(c.t, err)
	var wasCalled atomic.Bool
	fail := func(ctx context.Context) error {
		wasCalled.Store(true)
		if code != 504 {
			return status.New(status.StorageFull, "", "no room")
		}
		<-ctx.Done()
		return ctx.Err()
	}
	node := modulestest.Start(c.t, modulestest.InProcess, []modules.Module{
		gatewayfx.Module(),
		modulestest.Fake(userfx.Module(),
			// The gateway gets its keys at first. Later, public requests for the keys fail.
			rpc.Handle(user.Keys, func(ctx context.Context, _ user.KeysRequest) (set user.KeySet, err error) {
				if wasCalled.Load() {
					return set, fail(ctx)
				}
				return user.KeySet{Keys: []user.Key{{ID: "k", Public: public}}}, nil
			}),
			failingHandler(user.Register, fail), failingHandler(user.Login, fail), failingHandler(user.Get, fail), failingHandler(user.Update, fail),
			failingHandler(user.RequestReset, fail), failingHandler(user.ResetPassword, fail), failingHandler(user.RequestVerification, fail), failingHandler(user.VerifyEmail, fail),
			failingHandler(user.SignInWithCode, fail), failingHandler(user.BeginPasskeySignIn, fail), failingHandler(user.SignInWithPasskey, fail),
			failingHandler(user.ListFactors, fail), failingHandler(user.BeginFactor, fail), failingHandler(user.AddFactor, fail),
			failingHandler(user.RemoveFactor, fail), failingHandler(user.ReplaceRecoveryCodes, fail),
			failingHandler(user.Refresh, fail), failingHandler(user.ListSessions, fail), failingHandler(user.EndSessions, fail), failingHandler(user.ChangePassword, fail),
			failingHandler(user.SetSuspended, fail), failingHandler(user.CheckLink, fail), failingHandler(user.GetSignInOptions, fail),
			failingHandler(user.BeginWithProvider, fail), failingHandler(user.ReturnFromProvider, fail), failingHandler(user.LinkIdentity, fail),
			failingHandler(user.SignInWithProvider, fail), failingHandler(user.ListIdentities, fail), failingHandler(user.UnlinkIdentity, fail),
			failingHandler(user.SetRoles, fail), failingHandler(user.Delete, fail), failingHandler(user.List, fail)),
		modulestest.Fake(orderfx.Module(), failingHandler(order.Place, fail), failingHandler(order.Get, fail), failingHandler(order.List, fail),
			failingHandler(order.Confirm, fail), failingHandler(order.Cancel, fail)),
		modulestest.Fake(registryfx.Module(), failingHandler(registry.List, fail), failingHandler(registry.Get, fail),
			failingHandler(registry.Nodes, fail), failingHandler(registry.Graph, fail), failingHandler(registry.Put, fail), failingHandler(registry.Beat, fail), failingHandler(registry.Drop, fail)),
	}, modulestest.Settings("gateway", func(s *gatewayfx.Settings) { s.RequestTimeout = requestTimeout }),
		modulestest.Settings("registry", func(s *registryfx.Settings) { s.AnonymousRead = true })) // the token below is no admin's
	c.handler = node.API
	now := time.Now()
	token := jwt.NewWithClaims(jwt.SigningMethodEdDSA, jwt.MapClaims{
		"iss": user.Issuer, "aud": user.Audience, "sub": "u1", "iat": now.Unix(), "exp": now.Add(time.Hour).Unix()})
	token.Header["kid"] = "k"
	signed, err := token.SignedString(private)
	require.NoError(c.t, err)
	// A request may time out before the gateway has the key for this token. Once a request has reached a module, the gateway has it.
	for attempt := 0; !wasCalled.Load(); attempt++ {
		require.Less(c.t, attempt, 1000, "no request has reached a module")
		c.send(apiRequest{method: "POST", path: "/orders/o1/cancel", token: signed})
	}
	for _, op := range c.ops {
		if slices.Contains(op.codes, code) {
			r := sampleRequest(c.t, op)
			r.token = signed
			if code == 408 {
				r.body = iotest.ErrReader(os.ErrDeadlineExceeded)
			}
			c.expect(code, r)
		}
	}
}

func failingHandler[Req, Resp any](m contract.Method[Req, Resp], fail func(context.Context) error) rpc.Handler {
	return rpc.Handle(m, func(ctx context.Context, _ Req) (resp Resp, err error) { return resp, fail(ctx) })
}

// mailedToken waits for the first mail of a kind in a data dir, and returns the token of its link.
func mailedToken(t *testing.T, dir, kind string) string {
	t.Helper()
	var files []string
	require.Eventually(t, func() bool {
		files, _ = filepath.Glob(filepath.Join(dir, "mail", "*-"+kind+".eml"))
		return len(files) > 0
	}, time.Minute, 5*time.Millisecond)
	text, err := os.ReadFile(files[0])
	require.NoError(t, err)
	return string(regexp.MustCompile(`#token=(\w+)`).FindSubmatch(text)[1])
}

// checkMailLinks requests, opens and uses each kind of mailed link, and then exceeds its rate limit. It revokes the sessions of bob.
func (c *apiChecker) checkMailLinks(dir string) {
	c.t.Helper()
	for _, l := range []struct{ kind, page, more string }{
		{"verification", "/users/verify-email", ""}, {"reset", "/users/reset-password", `,"password":"another horse"`},
	} {
		ask := func(code int) {
			c.expect(code, apiRequest{method: "POST", path: "/users/" + l.kind + "-link", body: strings.NewReader(`{"email":"bob@example.com"}`)})
		}
		ask(202)
		c.expect(200, apiRequest{method: "GET", path: l.page})
		c.expect(200, apiRequest{method: "POST", path: "/users/check-link", body: strings.NewReader(sampleBodies["check-link"])})
		c.expect(204, apiRequest{method: "POST", path: l.page, body: strings.NewReader(`{"token":"` + mailedToken(c.t, dir, l.kind) + `"` + l.more + `}`)})
		ask(202)
		ask(202)
		ask(429)
	}
}
