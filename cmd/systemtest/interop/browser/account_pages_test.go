package browser

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// destination is a page of the site for which a user signs in. It has a query and a fragment, which must both arrive.
const destination = "/docs/?a=1&b=%2F#/part?c=2"

var toDestination = "?return_to=" + url.QueryEscape(destination)

// TestAccountPages uses the user module's pages with the keyboard, at 400 px. The program has its own format of errors.
func TestAccountPages(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()

	t.Run("sign-up and forgotten password", func(t *testing.T) {
		t.Parallel()
		b, n := openAccountSite(t, "SESSION_COOKIE=session", "HOLON_USER_MAIL_VERIFY=require")
		b.visit(n.URL + "/users/sign-in" + toDestination)
		b.clickSelector("#to-sign-up a")
		b.awaitStep("", "name")
		colour := evalJS[string](b, "getComputedStyle(document.querySelector('#site')).color")
		require.Equal(t, "rgb(0, 0, 128)", colour, "the program's style must win, although its selector is less specific")
		b.press(kb.Enter)
		b.awaitFieldError("name", "Enter your name.")
		b.press("Jörg" + kb.Tab + "jörg" + kb.Tab + "correct horse" + kb.Enter)
		b.awaitFieldError("email", "This is not a valid email address.")
		b.requireReadable("account-sign-up")
		b.press(customerEmail + kb.Enter)
		b.awaitStep("Your account is created. Open the link that was mailed to "+customerEmail, "password")
		b.press("correct horse" + kb.Enter)
		b.awaitStep("First open the link in the mail", "password")
		b.awaitText("#resend:not([hidden])", "Send the link again")
		b.requireReadable("account-unverified")

		b.visit(awaitMailedLink(t, n.Dir, "verification", 0))
		b.clickSelector("#use-link button")
		b.awaitStep("Your address is verified.", "Sign in")
		b.press(kb.Enter)
		b.signIn(customerEmail, "wrong horse")
		b.awaitFieldError("password", "The email address or the password is wrong.")
		b.clickSelector("#to-forgot-password a")
		b.fillForm("#request-link", "email", customerEmail)
		b.clickSelector("#request-link button")
		b.awaitText("[role=status]", "a link is on its way")
		b.requireReadable("account-forgot-password")

		b.visit(awaitMailedLink(t, n.Dir, "reset", 0))
		b.awaitStep("", "password")
		b.press("password" + kb.Enter)
		b.awaitFieldError("password", "common")
		b.press("another horse" + kb.Enter)
		b.awaitStep("Your password is set.", "Sign in")
		b.press(kb.Enter)
		b.signIn(customerEmail, "another horse")
		b.awaitAddress(n.URL + destination)
		require.NotRegexp(t, "eyJ|hrt_", evalJS[string](b, "JSON.stringify([localStorage, sessionStorage, document.cookie])"))
		b.requireNoScriptErrors()
	})

	t.Run("return_to stays on the site", func(t *testing.T) {
		t.Parallel()
		b, n := openAccountSite(t, "SESSION_COOKIE=session")
		n.signUpForGrants(t, "Ada", "ada@example.com")
		// The other site is this node by another name.
		other := strings.Replace(strings.TrimPrefix(n.URL, "http://"), "127.0.0.1", "localhost", 1)
		for returnTo, want := range map[string]string{
			"http://" + other: "/", "//" + other: "/", `/\` + other: "/", "/\t/" + other: "/", "http://": "/",
			"javascript:location='/docs/'": "/", "blob:" + n.URL + "/docs/": "/", "/.//" + other: "/" + other,
			n.URL + "/docs/": "/docs/",
		} {
			b.visit(n.URL + "/users/sign-in?return_to=" + url.QueryEscape(returnTo))
			b.signIn("ada@example.com", "correct horse")
			b.awaitAddress(n.URL + want)
		}
	})

	for name, cookie := range map[string]string{"security page with a cookie": "session", "security page without a cookie": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, n := openAccountSite(t, "SESSION_COOKIE="+cookie)
			n.signUpForGrants(t, "<b>Ada</b>", "ada@example.com")
			firstPage := "/users/security"
			if cookie == "" {
				firstPage = "/users/sign-in" // which must not lead to the destination, where nobody would be signed in
			}
			b.visit(n.URL + firstPage + toDestination)
			b.awaitStep("", "email")
			require.Equal(t, cookie == "", strings.Contains(evalJS[string](b, "document.body.innerText"), "does not sign you in"))
			b.signIn("ada@example.com", "correct horse")
			b.awaitText("#account", "<b>Ada</b>")
			require.Equal(t, n.URL+destination, evalJS[string](b, "document.querySelector('#back').href"))
			b.requireReadable("account-security")

			callCDP(b, network.DeleteCookies, network.DeleteCookiesParams{Name: "session", URL: n.URL}) // as if it had expired
			b.clickSelector("#sessions button")
			b.awaitStep("The session has ended.", "The session has ended.")
			b.fillForm("#change-password", "current_password", "wrong horse", "password", "another horse")
			b.clickSelector("#change-password button")
			b.awaitFieldError("current_password", "This password is wrong.")
			b.press("correct horse" + kb.Enter + kb.Enter) // a second request would fail, because the password has changed
			b.awaitText("[role=status]:focus", "Your password is set")
			b.fillForm("#change-address", "email", "lovelace@example.com", "current_password", "another horse")
			b.clickSelector("#change-address button")
			b.awaitText("#address", "lovelace@example.com is not verified")

			b.clickSelector("#sign-out button")
			b.awaitStep("You are signed out.", "email")
			b.visit(n.URL + "/users/security")
			b.signIn("lovelace@example.com", "another horse")
			b.clickSelector("#delete-account button")
			b.awaitFieldError("confirmed", "Tick this box first.")
			b.press(" " + kb.Tab + kb.Enter)
			b.awaitStep("Your account is deleted.", "email")
			require.NotContains(t, string(n.RunCommand("user", "ls")), "example.com")
			b.requireNoScriptErrors()
		})
	}

	t.Run("closed sign-up", func(t *testing.T) {
		t.Parallel()
		b, n := openAccountSite(t, "HOLON_USER_SIGN_UP_CLOSED=true")
		b.visit(n.URL + "/users/sign-up")
		b.awaitText("[role=status]:focus", "This site does not let you create an account.")
		b.awaitAbsent("#sign-up:not([hidden])")
		b.tabTo("Sign in")
		b.press(kb.Enter)
		b.awaitText("#to-forgot-password:not([hidden])", "Forgot your password?")
		b.awaitAbsent("#to-sign-up:not([hidden])")
	})
}

// openAccountSite starts a node of orgprogram with environment variables, and opens a browser with its own cookies.
func openAccountSite(t *testing.T, env ...string) (*tab, *node) {
	t.Helper()
	program := nodetest.Build(t, "cmd/systemtest/testdata/orgprogram")
	program.Env = env
	n := &node{Node: program.StartWithoutWaiting(t, t.TempDir())}
	n.AwaitReady()
	hasCookie := strings.Contains(strings.Join(env, " "), "SESSION_COOKIE=session")
	return newTab(t, 400, !hasCookie, chromedp.WithNewBrowserContext()), n // so both colour schemes are checked
}

// signIn sends the form of the sign-in page.
func (b *tab) signIn(email, password string) {
	b.t.Helper()
	b.fillForm("form#sign-in", "email", email, "password", password)
	b.clickSelector("form#sign-in button")
}

// signUp sends the form of the sign-up page.
func (b *tab) signUp(name, email string) {
	b.t.Helper()
	b.fillForm("form#sign-up", "name", name, "email", email, "password", "correct horse")
	b.clickSelector("form#sign-up button")
}

// awaitStep waits until the page announces the message, and the focus is on the element with the given name or text.
func (b *tab) awaitStep(message, focused string) {
	b.t.Helper()
	b.awaitTrue(`(message, focused) =>
		[...document.querySelectorAll('[role=status], [role=alert]')].some(e => e.innerText.includes(message)) &&
		(document.activeElement.name || document.activeElement.innerText) === focused`, message, focused)
}

// awaitFieldError waits until a field has the focus, and is described by an error.
func (b *tab) awaitFieldError(name, text string) {
	b.t.Helper()
	b.awaitText(fmt.Sprintf("label:has([name=%s][aria-describedby=field-error]:focus) + #field-error[role=alert]", name), text)
}

// awaitAddress waits until the tab shows the page with an address.
func (b *tab) awaitAddress(address string) {
	b.t.Helper()
	b.awaitTrue("address => location.href === address", address)
}
