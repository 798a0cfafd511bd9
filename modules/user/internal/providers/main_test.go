package providers_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/org/orgfx"
	"holon/modules/user/userfx"
	"holon/transport/runtime/testkit/openidtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const mainSite = "https://shop.example.com"

// pathPrefix is the path below which a proxy serves the gateway in one test.
const pathPrefix = "/api"

var identityFields = []string{"id", "provider", "email", "created_at"}

// startProvider starts the real provider. The settings have it twice, under the names company and twin.
func startProvider(t *testing.T) openidtest.Provider {
	return openidtest.Start(t, mainSite+"/sessions/providers/company/callback", mainSite+"/sessions/providers/twin/callback",
		mainSite+pathPrefix+"/sessions/providers/company/callback")
}

func startNode(t *testing.T, mode modulestest.Mode, p openidtest.Provider, change func(*userfx.Settings), more ...modulestest.Option,
) *modulestest.Node {
	settings := modulestest.Settings("user", func(s *userfx.Settings) {
		s.URL = mainSite
		s.Providers = []userfx.ProviderSettings{
			{Name: "company", Issuer: p.Issuer, ClientID: openidtest.ClientID},
			{Name: "twin", Issuer: p.Issuer, ClientID: openidtest.ClientID, ClientSecret: openidtest.ClientSecret},
		}
		s.ProviderSecrets = []string{"company=" + openidtest.ClientSecret}
		change(s)
	})
	return modulestest.Start(t, mode, []modules.Module{gatewayfx.Module(), userfx.Module(), orgfx.Module()}, append(more, settings)...)
}

// browser does what the sign-in page does. Its methods that return a browser change only the copy.
type browser struct {
	t        *testing.T
	node     *modulestest.Node
	provider openidtest.Provider
	// site is the page's origin, name is the provider's name in the settings, and token is the access token.
	site, name, token string
}

func newBrowser(t *testing.T, n *modulestest.Node, p openidtest.Provider) browser {
	return browser{t: t, node: n, provider: p, site: mainSite, name: "company"}
}

func (b browser) at(site string) browser {
	b.site = site
	return b
}

func (b browser) through(name string) browser {
	b.name = name
	return b
}

func (b browser) with(token string) browser {
	b.token = token
	return b
}

func (b browser) do(method, path string, body any) modulestest.Reply {
	b.t.Helper()
	return b.node.Do(b.t, modulestest.Request{Method: method, Path: b.site + path, Token: b.token, Body: body})
}

// proof is the body of a flow's last request.
type proof struct {
	Ticket   string `json:"ticket"`
	Response string `json:"response"`
}

func (b browser) begin(link bool) modulestest.Reply {
	return b.do(http.MethodPost, "/sessions/providers/"+b.name+"/challenge", map[string]bool{"link": link})
}

// visit begins a flow, and signs in at the provider. It returns the ticket, and the URL of the callback.
func (b browser) visit(login string, link bool) (ticket, callback string) {
	b.t.Helper()
	challenge := b.begin(link).OK(b.t, http.StatusOK, "url", "ticket")
	return challenge["ticket"].(string), b.provider.SignIn(b.t, challenge["url"].(string), login)
}

// callBack opens a callback, and returns the page to which it redirects, and the response in that page's fragment.
func (b browser) callBack(callback string) (page, response string) {
	b.t.Helper()
	reply := b.node.Do(b.t, modulestest.Request{Method: http.MethodGet, Path: callback})
	require.Equal(b.t, http.StatusSeeOther, reply.Status, "%s", reply.Body)
	require.Equal(b.t, "no-referrer", reply.Header.Get("Referrer-Policy"))
	require.Equal(b.t, "no-store", reply.Header.Get("Cache-Control"))
	target, err := url.Parse(reply.Header.Get("Location"))
	require.NoError(b.t, err)
	fragment, err := url.ParseQuery(target.Fragment)
	require.NoError(b.t, err)
	require.Equal(b.t, b.name, fragment.Get("provider"))
	target.Fragment = ""
	return target.String(), fragment.Get("response")
}

func (b browser) prove(login string, link bool) proof {
	b.t.Helper()
	ticket, callback := b.visit(login, link)
	page, response := b.callBack(callback)
	require.Equal(b.t, b.site+"/users/sign-in", page)
	return proof{Ticket: ticket, Response: response}
}

func (b browser) finishSignIn(p proof) modulestest.Reply {
	return b.do(http.MethodPost, "/sessions/providers/"+b.name, p)
}

func (b browser) finishLink(p proof) modulestest.Reply {
	return b.do(http.MethodPost, "/users/me/identities", p)
}

func (b browser) signIn(login string) modulestest.Reply { return b.finishSignIn(b.prove(login, false)) }

func (b browser) link(login string) (identityID string) {
	b.t.Helper()
	return b.finishLink(b.prove(login, true)).OK(b.t, http.StatusCreated, identityFields...)["id"].(string)
}

func (b browser) unlink(identityID string) modulestest.Reply {
	return b.do(http.MethodDelete, "/users/me/identities/"+identityID, nil)
}

type session struct {
	UserID       string `json:"user_id"`
	AccessToken  string `json:"access_token"`
	RefreshToken string `json:"refresh_token"`
}

func (b browser) session(login string) session {
	b.t.Helper()
	return decode[session](b.t, b.signIn(login), http.StatusCreated)
}

type profile struct {
	Name          string `json:"name"`
	Email         string `json:"email"`
	EmailVerified bool   `json:"email_verified"`
	HasNoPassword bool   `json:"has_no_password"`
}

func (b browser) profile() profile {
	b.t.Helper()
	return decode[profile](b.t, b.do(http.MethodGet, "/users/me", nil), http.StatusOK)
}

func (b browser) identityIDs() (ids []string) {
	b.t.Helper()
	for _, item := range b.do(http.MethodGet, "/users/me/identities", nil).OK(b.t, http.StatusOK, "items")["items"].([]any) {
		modulestest.HasNames(b.t, item, identityFields...)
		ids = append(ids, item.(map[string]any)["id"].(string))
	}
	return ids
}

func decode[T any](t *testing.T, r modulestest.Reply, status int) (value T) {
	t.Helper()
	require.Equal(t, status, r.Status, "%s", r.Body)
	require.NoError(t, json.Unmarshal(r.Body, &value))
	return value
}
