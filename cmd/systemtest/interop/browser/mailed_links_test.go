package browser

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestMailedLinkPages uses the pages behind reset and verification links as a customer does, with the keyboard, on a site that serves
// the gateway under a prefix.
func TestMailedLinkPages(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const deadLink = "This link no longer works."

	t.Run("reset", func(t *testing.T) {
		t.Parallel()
		s := startLinkSite(t)
		b := newTab(t, 360, false)
		b.visit(s.url + "/shop/users/reset-password")
		b.awaitLinkPage("reset-incomplete", "This link is not complete.", "email")
		b.awaitText("#site", strings.TrimPrefix(s.url, "http://"))
		require.Equal(t, s.url+"/", evalJS[string](b, "document.querySelector('a').href"))
		b.submitField("email", "ada")
		b.awaitLinkPage("reset-bad-address", "This is not a valid email address.", "email")
		s.failures.Store("reset-link", http.StatusBadGateway)
		b.submitField("email", customerEmail)
		b.awaitLinkPage("reset-unreachable", "cannot be reached", "email")
		s.failures.Clear()
		link := s.requestLink(b, "reset")
		b.awaitLinkPage("reset-requested", "If "+customerEmail+" has an account here, a new link is on its way.", "email")
		b.requireReadable("link-reset-requested")

		// A newer link replaces this link while its page is open.
		b.visit(link)
		b.awaitLinkPage("reset-form", "", "password")
		require.NotContains(t, evalJS[string](b, "location.href"), "token")
		b.do(chromedp.Reload())
		b.awaitLinkPage("reset-form", "", "password")
		require.Equal(t, http.StatusAccepted, s.node.post(t, "/users/reset-link", "", `{"email":"`+customerEmail+`"}`)["status"])
		link = s.awaitNewLink(t, "reset")
		b.submitField("password", "another horse")
		b.awaitLinkPage("reset-replaced", deadLink, "email")

		// A link in the same tab differs only in its fragment. It must work although the check fails, as it does during an upgrade.
		s.failures.Store("check-link", http.StatusNotFound)
		evalJS[any](b, "location.href = '"+link+"'")
		b.awaitLinkPage("reset-unchecked", "", "password")
		b.submitField("password", "short")
		b.awaitLinkPage("reset-short", "The password must have 8 to 128 characters.", "password")
		b.requireReadable("link-reset-short")
		s.failures.Store("reset-password", http.StatusServiceUnavailable)
		b.submitField("password", "another horse")
		b.awaitLinkPage("reset-failed", "Try again in a moment.", "password")
		s.failures.Clear()
		b.press(kb.Enter)
		b.awaitLinkPage("reset-done", "Your password is set.", "Go to the home page")
		require.Contains(t, s.node.post(t, "/sessions", "", `{"email":"`+customerEmail+`","password":"another horse"}`), "access_token")
		b.do(chromedp.Reload())
		b.awaitLinkPage("reset-reloaded", "Your password is set.", "Go to the home page")

		b.visit(link)
		b.awaitLinkPage("reset-dead", deadLink, "email")
		s.requestLink(b, "reset")
		b.press(kb.Enter) // the fourth request for this address
		b.awaitLinkPage("reset-limited", "No mail was sent, because too many were requested.", "email")
		require.Regexp(t, `try again in (19|20) minutes`, evalJS[string](b, "document.body.innerText"))
		b.requireNoScriptErrors()
	})

	t.Run("verification", func(t *testing.T) {
		t.Parallel()
		const signInPage = "https://app.example.com/sign-in"
		config := filepath.Join(t.TempDir(), "holon.yaml")
		require.NoError(t, os.WriteFile(config, []byte("user: {mail: {sign_in_page: '"+signInPage+"'}}"), 0o600))
		s := startLinkSite(t, "--config", config)
		b := newTab(t, 1024, true)
		for _, token := range []string{strings.Repeat("A", 200), "unknown"} {
			b.visit(s.url + "/shop/users/verify-email#token=" + token)
			b.awaitLinkPage("verify-dead", deadLink, "email")
		}
		b.awaitText("form", "request the change again in your account")
		link := s.requestLink(b, "verification")
		b.awaitLinkPage("verify-requested", "is not verified yet, a new link is on its way.", "email")
		b.requireReadable("link-verify-requested")

		b.visit(link)
		b.awaitLinkPage("verify-form", "", "Verify")
		s.failures.Store("verify-email", http.StatusConflict)
		b.press(kb.Enter)
		b.awaitLinkPage("verify-taken", "Another account has this address now", "Sign in")
		s.failures.Clear()

		// Both tabs get the button, so opening has not used the link up. The second tab then submits a link that the first has used.
		second := newTab(t, 360, false)
		for _, each := range []*tab{b, second} {
			each.visit(link)
			each.awaitLinkPage("verify-form", "", "Verify")
		}
		for _, each := range []*tab{b, second} {
			each.press(kb.Enter)
			each.awaitLinkPage("verify-done", "Your address is verified.", "Sign in")
		}
		b.do(chromedp.Reload())
		b.awaitLinkPage("verify-reloaded", "Your address is verified.", "Sign in")
		b.visit(link)
		b.awaitLinkPage("verify-used", "Your address is verified.", "Sign in")
		require.Equal(t, signInPage, evalJS[string](b, "document.querySelector('a').href"))
		b.requireNoScriptErrors()
	})
}

// customerEmail has a letter that an input of the type email would refuse.
const customerEmail = "jörg@example.com"

// linkSite is a proxy that serves a node's gateway under /shop. The node has an account for customerEmail.
type linkSite struct {
	url  string
	node *node
	// failures maps the last element of a path to the status with which the proxy refuses requests for that path.
	failures sync.Map
	// mailsRead counts the mails that awaitNewLink has returned.
	mailsRead int
}

func startLinkSite(t *testing.T, args ...string) *linkSite {
	t.Helper()
	s := &linkSite{node: startNode(t, t.TempDir(), "shop", args...)}
	require.Contains(t, s.node.post(t, "/users", "", `{"name":"Jörg","email":"`+customerEmail+`","password":"correct horse"}`), "id")
	gateway, err := url.Parse(s.node.URL)
	require.NoError(t, err)
	forward := http.StripPrefix("/shop", httputil.NewSingleHostReverseProxy(gateway))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status, ok := s.failures.Load(path.Base(r.URL.Path)); ok {
			w.WriteHeader(status.(int))
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	s.url = proxy.URL
	return s
}

// requestLink asks for a link with the form of the open page, and returns the link from the mail.
func (s *linkSite) requestLink(b *tab, kind string) string {
	b.t.Helper()
	b.submitField("email", " "+customerEmail+" ") // a phone's keyboard adds a space after a suggestion
	b.awaitText("[role=status]", "a new link is on its way")
	return s.awaitNewLink(b.t, kind)
}

// awaitNewLink waits for the next mail of a kind, and returns its link with the site's address.
func (s *linkSite) awaitNewLink(t testing.TB, kind string) string {
	t.Helper()
	_, page, _ := strings.Cut(awaitMailedLink(t, s.node.Dir, kind, s.mailsRead), "/users/")
	s.mailsRead++
	return s.url + "/shop/users/" + page
}

// awaitMailedLink returns the link in a mail of a kind. earlier is the number of such mails before it. A mail's file has no transfer
// encoding, and decoding it as quoted-printable would change a token that begins with two hexadecimal digits.
func awaitMailedLink(t testing.TB, dataDir, kind string, earlier int) string {
	t.Helper()
	var files []string
	require.Eventually(t, func() bool {
		files, _ = filepath.Glob(filepath.Join(dataDir, "mail", "*-"+kind+".eml")) // fails only for a malformed pattern
		return len(files) > earlier
	}, pageTimeout, pollInterval)
	mail, err := os.ReadFile(files[earlier])
	require.NoError(t, err)
	link := regexp.MustCompile(`http\S+#token=\S+`).Find(mail)
	require.NotEmpty(t, link, "%s", mail)
	return string(link)
}

// visit loads an address as a new page, even if it differs from the current address only in its fragment.
func (b *tab) visit(address string) {
	b.t.Helper()
	b.do(chromedp.Navigate("about:blank"), chromedp.Navigate(address))
}

// awaitLinkPage waits until the page shows the message, and the focus is on the element with the given name or text. It then checks
// that the page shows no form but the focused one.
func (b *tab) awaitLinkPage(picture, message, focused string) {
	b.t.Helper()
	b.awaitStep(message, focused)
	require.True(b.t, evalJS[bool](b, "[...document.forms].every(form => form.checkVisibility() === form.contains(document.activeElement))"), picture)
	b.saveScreenshot("link-" + picture)
}

// requireNoScriptErrors fails if the browser has reported an exception or a violation of the Content-Security-Policy. It ignores refused
// requests, and Chromium's advice to add a user name to the password form: the page does not know the account.
func (b *tab) requireNoScriptErrors() {
	b.t.Helper()
	expected := regexp.MustCompile(`^(Failed to load resource|\[DOM\] Password forms should have)`)
	require.Empty(b.t, slices.DeleteFunc(b.takeErrors(), expected.MatchString))
}
