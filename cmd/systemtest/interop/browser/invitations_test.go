package browser

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// orgName would be an element if the page did not treat it as text.
const orgName = "<b>North</b>"

// TestInvitationPage accepts invitations with the keyboard: first without an account, and then with the account from the first.
func TestInvitationPage(t *testing.T) {
	testenv.Slow(t)
	program := nodetest.Build(t, "cmd/systemtest/testdata/orgprogram")
	t.Parallel()
	for name, cookie := range map[string]string{"with a cookie": "session", "without a cookie": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			program := program
			program.Env = []string{"SESSION_COOKIE=" + cookie}
			s := startOrgSite(t, program)
			b := newTab(t, 360, cookie == "", chromedp.WithNewBrowserContext())

			id, link := s.invite(t, customerEmail)
			b.visit(link)
			b.awaitStep("This invitation is for "+customerEmail, "Create an account")
			b.awaitText("h1", "Join "+orgName)
			b.requireReadable("invitation-sign-up")
			b.press(kb.Enter)
			b.awaitStep("", "name")
			b.press("Jörg" + kb.Tab + kb.Tab + "correct horse" + kb.Enter) // the address is filled in
			b.awaitStep("This invitation is for "+customerEmail, "Accept the invitation")
			b.press(kb.Enter)
			b.awaitStep("You are a member now.", "Continue to "+orgName)
			require.Equal(t, s.node.URL+"/#org="+id, evalJS[string](b, "document.activeElement.href"))
			require.NotContains(t, evalJS[string](b, "location.href"), "token")
			b.requireReadable("invitation-accepted")
			b.do(chromedp.Reload())
			b.awaitStep("You are a member now.", "Continue to "+orgName)
			b.visit(link)
			b.awaitStep("This link no longer works.", "Go to the home page")

			_, link = s.invite(t, customerEmail)
			b.visit(link)
			if cookie == "" {
				require.Contains(t, string(s.node.RunCommand("user", "sessions", customerEmail)), "has no sessions")
				b.awaitStep("sign up or sign in", "Create an account")
				b.press(kb.Tab + kb.Enter)
				b.awaitStep("", "password")
				b.press("correct horse" + kb.Enter)
			}
			b.awaitStep("This invitation is for "+customerEmail, "Accept the invitation")
			b.press(kb.Enter)
			b.awaitStep("You are a member now.", "Continue to "+orgName)

			if cookie != "" {
				_, link = s.invite(t, "other@example.com")
				b.visit(link)
				b.awaitStep("This invitation is for other@example.com", "Accept the invitation")
				b.press(kb.Enter)
				b.awaitStep("sign up or sign in with that address", "Create an account")
			}
			b.requireNoSecretInRequests(link)
			b.requireNoScriptErrors()
		})
	}
}

// TestInvitationInNewTab goes on with an invitation in the tab that the verification's link opens.
func TestInvitationInNewTab(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	program := nodetest.Build(t, "cmd/systemtest/testdata/orgprogram")
	program.Env = []string{"SESSION_COOKIE=session"}
	s := startOrgSite(t, program)
	_, link := s.invite(t, customerEmail)
	s.node.Stop()
	program.Env = append(program.Env, "HOLON_USER_MAIL_VERIFY=require")
	n := program.StartWithoutWaiting(t, s.node.Dir)
	n.AwaitReady()

	first := newTab(t, 360, false, chromedp.WithNewBrowserContext())
	first.visit(strings.Replace(link, s.node.URL, n.URL, 1))
	first.clickSelector("a#sign-up")
	first.signUp("Jörg", customerEmail)
	first.awaitStep("Open the link that was mailed", "password")

	second := newTab(t, 360, false, chromedp.WithExistingBrowserContext(chromedp.FromContext(first.ctx).BrowserContextID))
	second.visit(awaitMailedLink(t, n.Dir, "verification", 0))
	second.clickSelector("#use-link button")
	second.awaitStep("Your address is verified.", "Sign in")
	second.press(kb.Enter)
	second.signIn(customerEmail, "correct horse")
	second.clickSelector("#accept button")
	second.awaitStep("You are a member now.", "Continue to "+orgName)
}

// orgSite is a node of orgprogram, with the token of a user who invites others.
type orgSite struct {
	node      *node
	token     string
	mailsRead int
}

func startOrgSite(t *testing.T, program nodetest.Program) *orgSite {
	t.Helper()
	n := &node{Node: program.StartWithoutWaiting(t, t.TempDir())}
	n.AwaitReady()
	const credentials = `"email":"ada@example.com","password":"correct horse"}`
	require.Contains(t, n.post(t, "/users", "", `{"name":"Ada",`+credentials), "id")
	return &orgSite{node: n, token: n.post(t, "/sessions", "", `{`+credentials)["access_token"].(string)}
}

// invite invites an address to a new organisation, and returns that organisation's ID and the link from the mail.
func (s *orgSite) invite(t *testing.T, email string) (id, link string) {
	t.Helper()
	id = s.node.post(t, "/orgs", s.token, `{"name":"`+orgName+`"}`)["id"].(string)
	require.Contains(t, s.node.post(t, "/orgs/"+id+"/invitations", s.token, `{"email":"`+email+`"}`), "id")
	link = awaitMailedLink(t, s.node.Dir, "org", s.mailsRead)
	s.mailsRead++
	return id, link
}

// requireNoSecretInRequests fails if the token of a link has been in the URL of a request.
func (b *tab) requireNoSecretInRequests(link string) {
	b.t.Helper()
	_, token, _ := strings.Cut(link, "#token=")
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, requested := range b.requestURLs {
		require.NotContains(b.t, requested, token)
	}
}
