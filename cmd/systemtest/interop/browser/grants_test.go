package browser

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// grantsTokenTTL is the shortest life that an access token can have.
const grantsTokenTTL = time.Minute

const grantsModules = "gateway,user,org,budget,application,document,page"

// grantsPublicURL begins the mailed links. The test replaces it with the gateway's address, which it learns only after the start.
const grantsPublicURL = "https://grants.example.com"

// TestGrants takes two foundations and a grant application through the page of docs/examples/grants. Each layout spends about 100 s
// waiting for the gateway to end a stream whose token has expired.
func TestGrants(t *testing.T) {
	t.Parallel()
	program := nodetest.Build(t, "docs/examples/grants")
	program.Env = []string{"HOLON_USER_TOKEN_TTL=" + grantsTokenTTL.String(), "HOLON_ORG_URL=" + grantsPublicURL}

	t.Run("split", func(t *testing.T) {
		t.Parallel()
		nodes := program.StartCluster(t, t.TempDir(), strings.Split(grantsModules, ","))
		walkThroughGrants(t, nodes[0].URL, nodes[0].Dir)
	})
	t.Run("one process", func(t *testing.T) {
		testenv.Deep(t)
		t.Parallel()
		n := program.Start(t, t.TempDir())
		walkThroughGrants(t, n.URL, n.Dir)
	})
	t.Run("replicas", func(t *testing.T) {
		testenv.Deep(t)
		t.Parallel()
		database := postgrestest.Database(t)
		program.Run(t, "db", "init", database)
		nodes := program.StartCluster(t, t.TempDir(), []string{grantsModules, grantsModules}, "--database", database)
		balancer := startBalancer(t)
		balancer.serve(nodes...)
		walkThroughGrants(t, balancer.url, nodes[0].Dir)
	})
}

// TestLiveUpdatesOnUnjoinedReplicas opens the page on each of two replicas that share only their database. Each page must show the
// other's draft.
func TestLiveUpdatesOnUnjoinedReplicas(t *testing.T) {
	t.Parallel()
	program := nodetest.Build(t, "docs/examples/grants")
	database := postgrestest.Database(t)
	program.Run(t, "db", "init", database)
	var tabs []*tab
	var foundation string
	for _, name := range []string{"a", "b"} {
		n := &node{Node: program.Start(t, t.TempDir(), "--name", name, "--database", database)}
		if len(tabs) == 0 {
			foundation = n.foundForGrants(t, n.signUpForGrants(t, "Ada", "ada@example.com"))
		}
		b := openGrants(t, n.URL+"/#org="+foundation)
		b.clickSelector("a#sign-in")
		b.signIn("ada@example.com", "correct horse")
		b.awaitText("#live", "live")
		// The page also loads its list when it reconnects, which must not pass for a live update.
		evalJS[any](b, `window.reconnects = 0
			new MutationObserver(() => reconnects++).observe(document.querySelector('#live'), {childList: true})`)
		tabs = append(tabs, b)
	}
	for i, b := range tabs {
		title := fmt.Sprint("Draft on replica ", i)
		b.clickSelector("#new")
		b.fillForm("#proposal", "title", title, "summary", "We build a model with the pupils.", "euros", "100")
		b.clickSelector("#proposal button")
		other := tabs[1-i]
		other.awaitText("#applications", title)
		require.Zero(t, evalJS[int](other, "reconnects"))
	}
}

// signUpForGrants creates an account, and returns its access token.
func (n *node) signUpForGrants(t *testing.T, name, email string) string {
	t.Helper()
	credentials := fmt.Sprintf(`"email":%q,"password":"correct horse"`, email)
	n.post(t, "/users", "", fmt.Sprintf(`{"name":%q,%s}`, name, credentials))
	return n.post(t, "/sessions", "", "{"+credentials+"}")["access_token"].(string)
}

// foundForGrants creates a foundation with the fund 1, and returns the foundation's ID.
func (n *node) foundForGrants(t *testing.T, token string) string {
	t.Helper()
	id := n.post(t, "/orgs", token, `{"name":"North"}`)["id"].(string)
	require.NotContains(t, n.post(t, "/orgs/"+id+"/funds", token, `{"name":"Arts","cents":5000000}`), "code")
	return id
}

// found creates a foundation with a fund on the page, and returns the foundation's ID.
func (b *tab) found(name, euros string) string {
	b.t.Helper()
	b.fillForm("#found", "name", name)
	b.clickSelector("#found button")
	b.awaitText("h1", "Grants · "+name)
	b.fillForm("#fund", "name", "Arts", "euros", euros)
	b.clickSelector("#fund button")
	b.awaitText("#funds", "Arts")
	return strings.TrimPrefix(evalJS[string](b, "location.hash"), "#org=")
}

// switchTo chooses an entry of the list of foundations.
func (b *tab) switchTo(label string) {
	b.t.Helper()
	b.awaitText("#switch", label)
	evalJS[any](b, fmt.Sprintf(`{
		const list = document.querySelector('#switch')
		list.selectedIndex = [...list.options].findIndex(option => option.text === %q)
		list.dispatchEvent(new Event('change'))
	}`, label))
}

// inviteReviewer lets an owner invite Rita, who has no account yet, and returns her page after she has accepted.
func inviteReviewer(t *testing.T, owner *tab, site, dataDir string) *tab {
	t.Helper()
	owner.fillForm("#invite", "email", "rita@example.com", "role", "reviewer")
	owner.clickSelector("#invite button")
	rita := openGrants(t, strings.Replace(awaitMailedLink(t, dataDir, "org", 0), grantsPublicURL, site, 1))
	rita.awaitText("h1", "Join South")
	rita.clickSelector("a#sign-up")
	rita.signUp("Rita", "rita@example.com")
	rita.clickSelector("#accept button")
	rita.clickSelector(`#onward[href*="#org="]`)
	rita.awaitText("#me", "Rita · reviewer")
	return rita
}

// walkThroughGrants uses the page as a foundation's owner, an applicant and a reviewer. site is the gateway's URL.
func walkThroughGrants(t *testing.T, site, dataDir string) {
	olga := openGrants(t, site)
	olga.saveScreenshot(t.Name() + "-sign-in")
	olga.clickSelector("a#sign-up")
	olga.signUp("Olga", "olga@example.com")
	south := olga.found("South", "30000")
	olga.awaitText("#me", "Olga · owner")

	ada := openGrants(t, site+"/#org="+south)
	ada.clickSelector("a#sign-up")
	ada.signUp("Ada Lovelace", "ada@example.com")
	ada.awaitText("h1", "Grants · South")
	ada.awaitText("#me", "Ada Lovelace")
	// Without the access cookie, the browser is as it is after a night.
	callCDP(ada, network.DeleteCookies, network.DeleteCookiesParams{Name: "session", URL: site})
	ada.do(chromedp.Reload())
	ada.awaitText("#me", "Ada Lovelace")
	ada.awaitText("#live", "live")
	firstTokenExpires := time.Now().Add(grantsTokenTTL)
	evalJS[any](ada, `window.liveStates = []
		const live = document.querySelector('#live')
		new MutationObserver(() => liveStates.push(live.textContent)).observe(live, {childList: true})`)

	ada.clickSelector("#new")
	ada.fillForm("#proposal", "title", "An <engine> for the school", "summary", "We build a model with the pupils.", "euros", "1200.50")
	ada.clickSelector("#proposal button")
	ada.awaitText("#applications li", "An <engine> for the school Ada Lovelace · €1,200.50 draft")
	film := make([]byte, 50<<20)
	rand.Read(film)
	filmURL := ada.attach("film.mp4", film)
	fakePDF := []byte(`<!DOCTYPE html><html><script>localStorage.ran = 'yes'</script></html>`)
	fakeURL := ada.attach("plan.pdf", fakePDF)
	ada.saveScreenshot(t.Name() + "-draft")
	ada.clickSelector("#submit")
	ada.awaitText("#status", "submitted")

	stranger := openGrants(t, site)
	require.Equal(t, http.StatusUnauthorized, evalJS[int](stranger, fmt.Sprintf("fetch(%q).then(r => r.status)", filmURL)))
	olga.awaitText("#applications", "engine")
	olga.fillForm("#filter", "search", "opera")
	olga.awaitAbsent("#applications li")
	olga.fillForm("#filter", "search", "LOVELACE")
	olga.clickSelector("#applications a")

	require.Equal(t, fmt.Sprint("200 ", hashOf(film)), olga.fetchHash(filmURL, ""))
	require.Equal(t, fmt.Sprint("206 ", hashOf(film[40_000_000:40_001_000])), olga.fetchHash(filmURL, "bytes=40000000-40000999"))
	require.Equal(t, fakePDF, olga.download(fakeURL, "plan.pdf"))
	require.Empty(t, evalJS[string](olga, "localStorage.ran ?? ''"), "the file has run as a page of the site")

	rita := inviteReviewer(t, olga, site, dataDir)
	rita.clickSelector("#applications a")
	rita.fillForm("#review", "score", "5", "comment", "Well planned.")
	rita.clickSelector("#review button")
	ada.awaitText("#status", "reviewed")

	// Rita owns another foundation, in which she sees nothing of South.
	rita.switchTo("Start a new one")
	rita.found("North", "50000")
	rita.awaitText("#me", "Rita · owner")
	rita.awaitText("#funds", "€50,000.00 of €50,000.00 available")
	rita.awaitAbsent("#applications li")
	rita.switchTo("South")
	rita.awaitText("#me", "Rita · reviewer")
	rita.clickSelector("#applications a")
	rita.awaitText("#reviews", "Well planned.")

	// Her page is open when she is removed. No event reaches it, so only the end of her stream can make it load again.
	olga.awaitText("#members", "rita@example.com")
	olga.saveScreenshot(t.Name() + "-staff")
	evalJS[any](olga, `[...document.querySelectorAll('#members li')].find(li => li.innerText.includes('Rita')).lastChild.click()`)
	rita.awaitAbsent("#applications li, #detail:not([hidden])")
	rita.awaitTrue("() => document.querySelector('#me').textContent === 'Rita'")
	require.Equal(t, http.StatusNotFound, evalJS[int](rita, fmt.Sprintf("fetch(%q, {cache: 'no-store'}).then(r => r.status)", fakeURL)))
	rita.saveScreenshot(t.Name() + "-removed")

	<-time.After(time.Until(firstTokenExpires))
	ada.awaitTrue("() => liveStates.includes('reconnecting') && liveStates.at(-1) === 'live'")
	olga.fillForm("#decision", "euros", "1000")
	olga.clickSelector("#decision button")
	ada.awaitText("#status", "paid")
	ada.awaitText("#funds", "€29,000.00 of €30,000.00 available")
	olga.awaitText("#status", "paid")
	olga.saveScreenshot(t.Name() + "-paid")
	require.Contains(t, string(olga.download("/orgs/"+south+"/funds/1/payouts.csv", "payouts.csv")), "\n1,100000,")
	letter := awaitMail(t, dataDir, "Subject: Grant awarded: An <engine> for the school")
	for _, part := range []string{"<ada@example.com>", "text/plain", "text/html", "terms.txt"} {
		require.Contains(t, letter, part)
	}

	ada.clickSelector("#sign-out")
	ada.awaitText("#welcome:not([hidden])", "Apply for a grant")
}

// openGrants opens the page in a browser with its own cookies.
func openGrants(t *testing.T, site string) *tab {
	t.Helper()
	b := newTab(t, 1200, false, chromedp.WithNewBrowserContext())
	b.open(site)
	return b
}

// fillForm waits until a form is visible, and sets its fields. The arguments alternate between names and values.
func (b *tab) fillForm(selector string, namesAndValues ...string) {
	b.t.Helper()
	for i := 0; i < len(namesAndValues); i += 2 {
		b.awaitTrue(`(selector, name, value) => {
			const field = document.querySelector(selector)?.elements?.namedItem(name)
			if (!field?.checkVisibility()) return false
			field.value = value
			return field.dispatchEvent(new Event('input', {bubbles: true}))
		}`, selector, namesAndValues[i], namesAndValues[i+1])
	}
}

// clickSelector waits until an element is visible, and clicks it.
func (b *tab) clickSelector(selector string) {
	b.t.Helper()
	b.awaitTrue("selector => document.readyState === 'complete' && document.querySelector(selector)?.checkVisibility()", selector)
	evalJS[any](b, fmt.Sprintf("document.querySelector(%q).click()", selector))
}

// attach chooses a file for the open draft, and returns the path from which to download it.
func (b *tab) attach(name string, content []byte) string {
	b.t.Helper()
	path := filepath.Join(b.t.TempDir(), name)
	require.NoError(b.t, os.WriteFile(path, content, 0o600))
	b.awaitTrue("() => document.querySelector('#file').checkVisibility()")
	b.do(chromedp.SetUploadFiles("#file", []string{path}))
	b.awaitText("#documents a", name)
	return evalJS[string](b, "document.querySelector('#documents li:last-child a').pathname")
}

// fetchHash requests a file or a range of it, and returns the response's status and the hash of its body.
func (b *tab) fetchHash(path, byteRange string) string {
	b.t.Helper()
	return evalJS[string](b, fmt.Sprintf(`(async (path, range) => {
		const response = await fetch(path, {cache: 'no-store', headers: range ? {range} : {}})
		const hash = new Uint8Array(await crypto.subtle.digest('SHA-256', await response.arrayBuffer()))
		return response.status + ' ' + [...hash].map(byte => byte.toString(16).padStart(2, '0')).join('')
	})(%q, %q)`, path, byteRange))
}

func hashOf(content []byte) string {
	hash := sha256.Sum256(content)
	return hex.EncodeToString(hash[:])
}

// download clicks a link, and returns the content of the file that the browser saves.
func (b *tab) download(path, name string) (content []byte) {
	b.t.Helper()
	dir := b.t.TempDir()
	callCDP(b, browser.SetDownloadBehavior, browser.SetDownloadBehaviorParams{
		Behavior: "allow", DownloadPath: dir, BrowserContextID: chromedp.FromContext(b.ctx).BrowserContextID,
	})
	b.clickSelector(fmt.Sprintf("a[href=%q]", path))
	require.Eventually(b.t, func() bool {
		content, _ = os.ReadFile(filepath.Join(dir, name)) // the file gets its name when it is complete
		return len(content) > 0
	}, pageTimeout, pollInterval, "the browser has not saved %s", name)
	return content
}

// awaitMail returns the mail with a text, from the folder of a node without a mail server.
func awaitMail(t *testing.T, dataDir, text string) (found string) {
	t.Helper()
	require.Eventually(t, func() bool {
		files, _ := filepath.Glob(filepath.Join(dataDir, "mail", "*.eml")) // the pattern is valid
		return slices.ContainsFunc(files, func(file string) bool {
			mail, _ := os.ReadFile(file) // the next poll tries again
			found = string(mail)
			return strings.Contains(found, text)
		})
	}, pageTimeout, pollInterval, "no mail has the text %q", text)
	return found
}
