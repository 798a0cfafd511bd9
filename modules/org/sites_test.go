package org_test

import (
	"net/http"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/org"
	"holon/modules/org/orgfx"
	"holon/modules/user/userfx"
)

var pagePattern = regexp.MustCompile(`(?m)^(http\S+)[#?]token=\w+$`)

// mailedPage sends a request, and returns the page that the link in the resulting mail opens.
func (c *clinic) mailedPage(t *testing.T, r modulestest.Request) string {
	t.Helper()
	before := len(c.Mails(t))
	reply := c.Do(t, r)
	require.Less(t, reply.Status, 300, "%s", reply.Body)
	text := c.AwaitMails(t, before+1)[before].Text
	require.Regexp(t, pagePattern, text)
	return pagePattern.FindStringSubmatch(text)[1]
}

func post(url, token string, body object) modulestest.Request {
	return modulestest.Request{Method: http.MethodPost, Path: url, Token: token, Body: body}
}

// orgAt returns the owner of a new organisation that has a host name.
func (c *clinic) orgAt(t *testing.T, email, host string) modulestest.Member {
	t.Helper()
	owner := c.NewOrg(t, email)
	require.NoError(t, errorOf(c.operators().ChangeHosts(t.Context(), org.HostsRequest{Org: owner.Org, Add: []string{host}})))
	return owner
}

func userSettings(change func(*userfx.Settings)) modulestest.Option {
	return modulestest.Settings("user", change)
}

func TestResetLinkFollowsTheSite(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		ada := c.orgAt(t, "ada@example.com", "north.app.test")
		c.orgAt(t, "bo@example.com", "south.test")
		c.signUp(t, "", "cy@example.com")
		generated := decode[org.Org](t, c.send(t, ada, "GET /orgs/{org}"), 200).Hosts[0]
		for _, row := range []struct{ email, host, forwarded, want string }{
			{email: "ada", host: "south.test", want: "https://app.test:8443"},
			{email: "bo", host: "South.test:1", want: "https://south.test:8443"},
			{email: "bo", host: "north.app.test", want: "https://north.app.test:8443"},
			{email: "bo", host: generated, want: "https://" + generated + ":8443"},
			{email: "cy", host: "second.test", want: "https://second.test"},
			{email: "cy", host: "forged.app.test", want: "https://app.test:8443"},
			{email: "cy", host: "app.test", forwarded: "second.test", want: "https://app.test:8443"},
		} {
			r := post("http://"+row.host+"/users/reset-link", "", object{"email": row.email + "@example.com"})
			r.Header = map[string]string{"X-Forwarded-Host": row.forwarded}
			require.Equal(t, row.want+"/users/reset-password", c.mailedPage(t, r), "%+v", row)
		}
	}, settings(func(s *orgfx.Settings) { s.Domain = "clinics.test" }),
		userSettings(func(s *userfx.Settings) { s.URL, s.Origins = "https://app.test:8443", []string{"https://second.test"} }))
}

func TestVerificationLinkFollowsTheSiteBehindAProxy(t *testing.T) {
	t.Parallel()
	c := start(t, modulestest.InProcess,
		modulestest.Settings("gateway", func(s *gatewayfx.Settings) { s.TrustedProxies = []string{"192.0.2.0/24"} }), // httptest's client
		userSettings(func(s *userfx.Settings) {
			s.Origins = []string{"https://second.test"}
			s.Mail = userfx.MailSettings{URL: "https://app.test/api", Verify: "send", VerifyPage: "/#/verify"}
		}))
	pageFor := func(host string, r modulestest.Request) string {
		r.Header = map[string]string{"X-Forwarded-Host": host}
		return c.mailedPage(t, r)
	}
	const password = "a clinic's own horse"
	ada := object{"email": "ada@example.com"}
	signUp := post("/users", "", object{"name": "Ada", "email": "ada@example.com", "password": password})
	require.Equal(t, "https://second.test/#/verify", pageFor("second.test", signUp))
	require.Equal(t, "https://second.test/#/verify", pageFor("second.test", post("/users/verification-link", "", ada)))
	require.Equal(t, "https://app.test/#/verify", pageFor("forged.test", post("/users/verification-link", "", ada)))
	require.Equal(t, "https://app.test/#/verify", pageFor("second.test\xff", post("/users/verification-link", "", ada)))
	require.Equal(t, "https://second.test/api/users/reset-password", pageFor("second.test", post("/users/reset-link", "", ada)))

	session := decode[object](t, c.Do(t, post("/sessions", "", object{"email": "ada@example.com", "password": password})), 201)
	token := session["access_token"].(string)
	me := decode[object](t, c.send(t, modulestest.Member{Token: token}, "GET /users/me"), 200)
	change := post("/users/"+me["id"].(string), token, object{"email": "new@example.com", "current_password": password})
	change.Method = http.MethodPatch
	require.Equal(t, "https://second.test/#/verify", pageFor("second.test", change))
}

func TestInvitationFollowsTheSite(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		ada := c.orgAt(t, "ada@example.com", "north.test")
		c.orgAt(t, "bo@example.com", "south.test")
		for host, want := range map[string]string{"North.test:1": "north.test", "south.test": "app.test", "forged.test": "app.test"} {
			r := post("http://"+host+"/orgs/"+ada.Org+"/invitations", ada.Token, object{"email": "cy@example.com"})
			require.Equal(t, "https://"+want+":8443/invitations/accept", c.mailedPage(t, r), host)
		}
	}, userSettings(func(s *userfx.Settings) { s.URL = "https://app.test:8443" }))
}

func TestInvitationPageSettings(t *testing.T) {
	t.Parallel()
	for page, want := range map[string]string{
		"":                     "https://north.test/api/invitations/accept",
		"/join?from=mail":      "https://north.test/join?from=mail",
		"https://pages.test/j": "https://pages.test/j",
	} {
		c := start(t, modulestest.InProcess, settings(func(s *orgfx.Settings) { s.URL, s.InvitationPage = "https://app.test/api", page }))
		ada := c.orgAt(t, "ada@example.com", "north.test")
		r := post("http://north.test/orgs/"+ada.Org+"/invitations", ada.Token, object{"email": "cy@example.com"})
		require.Equal(t, want, c.mailedPage(t, r))
	}
}
