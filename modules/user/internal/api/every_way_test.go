package api_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/descope/virtualwebauthn"
	"github.com/pquerna/otp/totp"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/openidtest"
	"holon/transport/status"
	"holon/transport/web"
)

const (
	siteHost = "shop.example.com"
	siteURL  = "https://" + siteHost
)

// thief has everything of Ada's except her second factor: her password, her mailbox, her login at a provider, and the tokens that she had
// before she added the factor. He also has an account of his own, with a passkey.
type thief struct {
	t        *testing.T
	node     *modulestest.Node
	provider openidtest.Provider
	// adaID, factorID and identityID name Ada's account and its parts. earlier is her session from before the factor.
	adaID, factorID, identityID string
	earlier                     object
	// ownCode is a recovery code of the thief's account, and ownPasskey signs a challenge with that account's passkey.
	ownCode    string
	ownPasskey func(options any) json.RawMessage
}

// wayToSession is a method whose reply has a session.
type wayToSession struct {
	// route is the ID of the route that calls the method, if there is one.
	route string
	// try fails the test unless the thief is refused.
	try func(thief)
}

var waysToSession = map[string]wayToSession{
	"user.login": {"sign-in", func(x thief) { x.signInToken() }},
	"user.issue_session": {"", func(x thief) {
		_, err := modulestest.Client[user.Sessions](x.node, "user", "portal").IssueSession(x.t.Context(), user.IssueSessionRequest{ID: x.adaID})
		modulestest.Refused(x.t, err, status.Unauthenticated, "second_factor_required")
	}},
	"user.sign_in_with_provider": {"sign-in-with-provider", func(x thief) {
		x.post("/sessions/providers/staff", "", x.visitProvider("")).Problem(x.t, http.StatusUnauthorized, "second_factor_required")
	}},
	"user.refresh": {"refresh-session", func(x thief) {
		x.post("/sessions/refresh", "", object{"refresh_token": x.earlier["refresh_token"]}).
			Problem(x.t, http.StatusUnauthorized, "invalid_refresh_token")
	}},
	"user.sign_in_with_code": {"sign-in-with-code", func(x thief) {
		x.post("/sessions/second-factor", "", object{"sign_in_token": x.signInToken(), "code": x.ownCode}).
			Problem(x.t, http.StatusUnauthorized, "wrong_code")
	}},
	"user.sign_in_with_passkey": {"sign-in-with-passkey", func(x thief) {
		challenge := x.post("/sessions/passkey/challenge", "", object{"sign_in_token": x.signInToken()}).
			OK(x.t, http.StatusOK, "ticket", "options")
		x.post("/sessions/passkey", "", object{"ticket": challenge["ticket"], "credential": x.ownPasskey(challenge["options"])}).
			Problem(x.t, http.StatusUnauthorized, "wrong_passkey")
	}},
	"user.add_factor": {"add-factor", func(x thief) {
		x.post("/users/me/factors/challenge", "", object{"kind": "totp", "sign_in_token": x.signInToken()}).
			Problem(x.t, http.StatusUnauthorized, "sign_in_expired")
		x.requireTokenRefused(http.MethodPost, "/users/me/factors/challenge", object{"kind": "totp"})
	}},
	"user.remove_factor": {"remove-factor", func(x thief) { x.requireTokenRefused(http.MethodDelete, "/users/me/factors/"+x.factorID, nil) }},
	"user.unlink_identity": {"unlink-identity", func(x thief) {
		x.requireTokenRefused(http.MethodDelete, "/users/me/identities/"+x.identityID, nil)
	}},
	"user.change_password": {"change-password", func(x thief) {
		x.requireTokenRefused(http.MethodPut, "/users/"+x.adaID+"/password",
			object{"current_password": modulestest.Password, "password": "battery staple"})
		change := user.ChangePasswordRequest{ID: x.adaID, Current: modulestest.Password, Password: "battery staple"}
		for _, caller := range []contract.Caller{contract.Gateway, "portal"} {
			_, err := modulestest.Client[user.Passwords](x.node, "user", caller).ChangePassword(modulestest.As(x.t, x.adaID), change)
			modulestest.Refused(x.t, err, status.PermissionDenied, "recent_sign_in_required")
		}
	}},
}

func TestEveryWayToASessionNeedsTheFactor(t *testing.T) {
	t.Parallel()
	x := newThief(t)
	require.ElementsMatch(t, methodsWithSession(t), slices.Collect(maps.Keys(waysToSession)), "list each way to a session")
	var routes []string
	for _, way := range waysToSession {
		if way.route != "" {
			routes = append(routes, way.route)
		}
	}
	require.ElementsMatch(t, routesWithSession(t, x.node), routes, "list each way to a session")

	tryAll := func(t *testing.T) {
		for method, way := range waysToSession {
			t.Run(method, func(t *testing.T) {
				x := x
				x.t = t
				way.try(x)
			})
		}
	}
	t.Run("with the password", tryAll)
	x.resetPassword()
	ada, err := modulestest.Client[user.Operators](x.node, "user", contract.Node).Find(t.Context(), user.FindRequest{Email: "ada@example.com"})
	require.NoError(t, err)
	require.False(t, ada.EmailVerified, "whoever has the mailbox need not be the one who has the factor")
	t.Run("after a reset link", tryAll)
}

// methodsWithSession returns the methods that have an access token anywhere in their reply. TestContract keeps the file current.
func methodsWithSession(t *testing.T) (methods []string) {
	recorded, err := os.ReadFile("../../testdata/contract.golden")
	require.NoError(t, err)
	for _, found := range regexp.MustCompile(`(?m)^(\S+) reply\S*\.access_token:`).FindAllSubmatch(recorded, -1) {
		methods = append(methods, string(found[1]))
	}
	return methods
}

// routesWithSession returns the routes that have an access token anywhere in a response, according to the OpenAPI document.
func routesWithSession(t *testing.T, n *modulestest.Node) (routes []string) {
	var document struct {
		Paths map[string]map[string]struct {
			OperationID string
			Responses   json.RawMessage
		}
		Components struct{ Schemas map[string]json.RawMessage }
	}
	require.NoError(t, json.Unmarshal(get(t, n, "/openapi.json", "").Body, &document))
	reference := regexp.MustCompile(`#/components/schemas/([^"]+)`)
	var hasToken func(schema []byte) bool
	hasToken = func(schema []byte) bool {
		refersToToken := func(found [][]byte) bool { return hasToken(document.Components.Schemas[string(found[1])]) }
		return strings.Contains(string(schema), `"access_token"`) || slices.ContainsFunc(reference.FindAllSubmatch(schema, -1), refersToToken)
	}
	for _, operations := range document.Paths {
		for _, operation := range operations {
			if hasToken(operation.Responses) {
				routes = append(routes, operation.OperationID)
			}
		}
	}
	return routes
}

func newThief(t *testing.T) thief {
	provider := openidtest.Start(t, siteURL+"/sessions/providers/staff/callback")
	program := []modules.Module{
		gatewayfx.With(gatewayfx.Options{Cookie: web.Cookie{Name: "session"}}),
		userfx.Module().Grant(user.IssueSession, "portal").Grant(user.ChangePassword, "portal"),
		modules.New(contract.Contract{Module: "portal", Major: 1}, modules.Needs("user")),
	}
	n := modulestest.Start(t, modulestest.InProcess, program, modulestest.Settings("user", func(s *userfx.Settings) {
		s.URL = siteURL
		s.Providers = []userfx.ProviderSettings{
			{Name: "staff", Issuer: provider.Issuer, ClientID: openidtest.ClientID, ClientSecret: openidtest.ClientSecret},
		}
	}))
	x := thief{t: t, node: n, provider: provider}

	_, own := n.SignUp(t, "thief@example.com")
	var added object
	added, x.ownPasskey = x.addPasskey(own)
	x.ownCode = added["recovery_codes"].([]any)[0].(string)

	x.adaID, _ = n.SignUp(t, "ada@example.com")
	x.earlier = x.enterPassword().OK(t, http.StatusCreated, sessionFields...)
	token := x.earlier["access_token"].(string)
	identity := x.post("/users/me/identities", token, x.visitProvider(token)).OK(t, http.StatusCreated, "id", "provider", "email", "created_at")
	x.identityID = identity["id"].(string)
	app := x.post("/users/me/factors/challenge", token, object{"kind": "totp"}).OK(t, http.StatusOK, "ticket", "secret", "uri", "qr")
	code, err := totp.GenerateCode(app["secret"].(string), time.Now())
	require.NoError(t, err)
	added = x.post("/users/me/factors", token, object{"ticket": app["ticket"], "code": code}).
		OK(t, http.StatusCreated, "factor", "recovery_codes", "session")
	x.factorID = added["factor"].(object)["id"].(string)
	x.addPasskey(added["session"].(object)["access_token"].(string))
	return x
}

// addPasskey gives the token's account a passkey. It returns the response, and a function that signs challenges with the passkey.
func (x thief) addPasskey(token string) (added object, sign func(options any) json.RawMessage) {
	asJSON := func(options any) string {
		text, err := json.Marshal(options)
		require.NoError(x.t, err)
		return string(text)
	}
	site := virtualwebauthn.RelyingParty{ID: siteHost, Origin: siteURL}
	device, key := virtualwebauthn.NewAuthenticator(), virtualwebauthn.NewCredential(virtualwebauthn.KeyTypeEC2)
	challenge := x.post("/users/me/factors/challenge", token, object{"kind": "passkey"}).OK(x.t, http.StatusOK, "ticket", "options")
	creation, err := virtualwebauthn.ParseAttestationOptions(asJSON(challenge["options"]))
	require.NoError(x.t, err)
	device.Options.UserHandle = []byte(creation.UserID)
	credential := json.RawMessage(virtualwebauthn.CreateAttestationResponse(site, device, key, *creation))
	reply := x.post("/users/me/factors", token, object{"ticket": challenge["ticket"], "credential": credential})
	require.Equal(x.t, http.StatusCreated, reply.Status, "%s", reply.Body)
	require.NoError(x.t, json.Unmarshal(reply.Body, &added))
	return added, func(options any) json.RawMessage {
		request, err := virtualwebauthn.ParseAssertionOptions(asJSON(options))
		require.NoError(x.t, err)
		return json.RawMessage(virtualwebauthn.CreateAssertionResponse(site, device, key, *request))
	}
}

// do sends a request. A refusal must not set a cookie with a token either.
func (x thief) do(method, path, token string, body any) modulestest.Reply {
	reply := x.node.Do(x.t, modulestest.Request{Method: method, Path: siteURL + path, Token: token, Body: body})
	if reply.Status >= http.StatusBadRequest {
		require.Empty(x.t, reply.Header.Values("Set-Cookie"))
	}
	return reply
}

func (x thief) post(path, token string, body any) modulestest.Reply {
	return x.do(http.MethodPost, path, token, body)
}

func (x thief) enterPassword() modulestest.Reply {
	return x.post("/sessions", "", object{"email": "ada@example.com", "password": modulestest.Password})
}

// signInToken enters Ada's password, which must lead to the second step.
func (x thief) signInToken() any {
	token := x.enterPassword().Problem(x.t, http.StatusUnauthorized, "second_factor_required")["sign_in_token"]
	require.NotEmpty(x.t, token)
	return token
}

// visitProvider signs in at the provider as Ada, and returns the body of the last step. With a token, the flow links the identity.
func (x thief) visitProvider(token string) object {
	challenge := x.post("/sessions/providers/staff/challenge", token, object{"link": token != ""}).OK(x.t, http.StatusOK, "url", "ticket")
	callback := x.provider.SignIn(x.t, challenge["url"].(string), "ada@example.com")
	_, fragment, _ := strings.Cut(get(x.t, x.node, callback, "").Header.Get("Location"), "#")
	parameters, err := url.ParseQuery(fragment)
	require.NoError(x.t, err)
	return object{"ticket": challenge["ticket"], "response": parameters.Get("response")}
}

// requireTokenRefused sends Ada's earlier access token. The module refuses it, unless the gateway has already learnt of its revocation.
func (x thief) requireTokenRefused(method, path string, body any) {
	reply := x.do(method, path, x.earlier["access_token"].(string), body)
	require.Regexp(x.t, `"(recent_sign_in_required|token_revoked|unauthenticated)"`, string(reply.Body))
}

// resetPassword sets Ada's password anew with a mailed link, whose response has no body and no cookie.
func (x thief) resetPassword() {
	require.Equal(x.t, http.StatusAccepted, x.post("/users/reset-link", "", object{"email": "ada@example.com"}).Status)
	var token string
	for count := 1; token == ""; count++ { // notices of the new factors may come first
		if link := regexp.MustCompile(`#token=(\w+)`).FindStringSubmatch(x.node.AwaitMails(x.t, count)[count-1].Text); link != nil {
			token = link[1]
		}
	}
	reply := x.post("/users/reset-password", "", object{"token": token, "password": modulestest.Password})
	require.Equal(x.t, http.StatusNoContent, reply.Status, "%s", reply.Body)
	require.Empty(x.t, reply.Header.Values("Set-Cookie"))
}
