package providers_test

import (
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/org"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// TestProviders runs its cases against oidc-provider, with each module on its own node. They share the nodes, but no users.
func TestProviders(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	provider := startProvider(t)
	for _, mode := range []modulestest.Mode{modulestest.Wire, modulestest.Wire.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			node := startNode(t, mode, provider, func(*userfx.Settings) {})
			for name, test := range map[string]func(*testing.T, browser){
				"first sign-in creates an account":        testFirstSignIn,
				"parallel first sign-ins":                 testParallelFirstSignIns,
				"no step depends on memory":               testRestarts,
				"address links nothing":                   testAddressLinksNothing,
				"proof works once, and for its flow only": testProofs,
				"callback":                testCallback,
				"linking":                 testLinking,
				"unlinking":               testUnlinking,
				"reset unlinks strangers": testReset,
				"foreign domains":         testForeignDomains,
				"import and deletion":     testImportAndDeletion,
			} {
				t.Run(name, func(t *testing.T) { test(t, newBrowser(t, node, provider)) })
			}
		})
	}
}

func testFirstSignIn(t *testing.T, b browser) {
	first := b.session("ada@example.com")
	want := profile{Name: "ada", Email: "ada@example.com", EmailVerified: true, HasNoPassword: true}
	require.Equal(t, want, b.with(first.AccessToken).profile())
	require.Equal(t, first.UserID, b.through("twin").session("ada@example.com").UserID, "the provider's name is no part of an identity")
	require.False(t, b.with(b.session("unverified:bob@example.com").AccessToken).profile().EmailVerified)
	require.False(t, b.with(b.session("\u212Aate@example.com").AccessToken).profile().EmailVerified, "that is not Kate's mailbox")

	longName := strings.Repeat("a", user.MaxName+1)
	require.Equal(t, longName[1:], b.with(b.session(longName+"@example.com").AccessToken).profile().Name)
	b.signIn("nobody").Problem(t, http.StatusForbidden, "email_missing")
	b.signIn("no body@example.com").Problem(t, http.StatusForbidden, "email_missing")
	b.signIn("").Problem(t, http.StatusForbidden, "provider_refused")
}

func testParallelFirstSignIns(t *testing.T, b browser) {
	var proofs [4]proof
	for i := range proofs {
		proofs[i] = b.prove("parallel@example.com", false)
	}
	var replies [len(proofs)]modulestest.Reply
	var requests sync.WaitGroup
	for i := range proofs {
		requests.Go(func() { replies[i] = b.finishSignIn(proofs[i]) })
	}
	requests.Wait()
	want := b.session("parallel@example.com").UserID
	for _, reply := range replies {
		require.Equal(t, want, decode[session](t, reply, http.StatusCreated).UserID)
	}
}

func testRestarts(t *testing.T, b browser) {
	ticket, callback := b.visit("restart@example.com", false)
	b.node.Restart(t, "user")
	_, response := b.callBack(callback)
	b.node.Restart(t, "user")
	decode[session](t, b.finishSignIn(proof{ticket, response}), http.StatusCreated)
}

func testAddressLinksNothing(t *testing.T, b browser) {
	_, token := b.node.SignUp(t, "carol@example.com")
	for _, login := range []string{"Carol@example.com", "unverified:carol@example.com"} {
		problem := b.with(token).signIn(login).Problem(t, http.StatusConflict, "email_taken")
		require.Contains(t, problem["hint"], "link")
	}
	require.Empty(t, b.with(token).identityIDs())
}

func testProofs(t *testing.T, b browser) {
	const login = "proofs@example.com"
	requireExpired := func(r modulestest.Reply) {
		t.Helper()
		r.Problem(t, http.StatusUnauthorized, "sign_in_expired")
	}
	challenge := b.begin(false).OK(t, http.StatusOK, "url", "ticket")
	respond := func() proof {
		_, response := b.callBack(b.provider.SignIn(t, challenge["url"].(string), login))
		return proof{challenge["ticket"].(string), response}
	}
	own := respond()
	other := b.prove(login, false)
	requireExpired(b.finishSignIn(proof{own.Ticket, other.Response}))
	requireExpired(b.through("twin").finishSignIn(own))
	signedIn := b.with(decode[session](t, b.finishSignIn(own), http.StatusCreated).AccessToken)
	requireExpired(b.finishSignIn(own))
	requireExpired(b.finishSignIn(respond())) // a new code does not renew the ticket

	requireExpired(signedIn.finishLink(other))
	requireExpired(b.finishSignIn(signedIn.prove(login, true)))

	// The provider refuses the code of another flow, because of PKCE.
	ticket, callback := b.visit(login, false)
	_, otherCallback := b.visit(login, false)
	code := regexp.MustCompile(`code=[^&]+`)
	_, response := b.callBack(code.ReplaceAllLiteralString(callback, code.FindString(otherCallback)))
	requireExpired(b.finishSignIn(proof{ticket, response}))
}

func testCallback(t *testing.T, b browser) {
	ticket, callback := b.visit("callback@example.com", false)
	page, _ := b.callBack(strings.Replace(callback, mainSite, "https://other.example.org", 1) + "&return_to=https://other.example.org")
	require.Equal(t, mainSite+"/users/sign-in", page)

	for name, wrong := range map[string]string{
		"company": strings.Replace(callback, "state=", "state=x", 1),
		"twin":    strings.Replace(callback, "/company/", "/twin/", 1),
	} {
		page, response := b.through(name).callBack(wrong)
		require.Equal(t, mainSite+"/users/sign-in", page)
		b.finishSignIn(proof{ticket, response}).Problem(t, http.StatusUnauthorized, "sign_in_expired")
	}
	b.do(http.MethodGet, "/sessions/providers/other/callback", nil).Problem(t, http.StatusNotFound, "unknown_provider")
	b.at("https://other.example.org").begin(false).Problem(t, http.StatusNotFound, "unknown_site")
}

func testLinking(t *testing.T, b browser) {
	id, token := b.node.SignUp(t, "dora@example.com")
	_, otherToken := b.node.SignUp(t, "dirk@example.com")
	dora := b.with(token)
	dirk := b.with(otherToken)
	require.Equal(t, http.StatusUnauthorized, b.begin(true).Status)

	p := dora.prove("dora", true) // linking needs no address
	dirk.finishLink(p).Problem(t, http.StatusUnauthorized, "sign_in_expired")

	providers := modulestest.Client[user.Providers](b.node, "user", contract.Gateway)
	longAgo := contract.WithPrincipal(t.Context(), contract.Principal{Subject: id, SignedInAt: time.Now().Add(-time.Hour)})
	_, beginErr := providers.BeginWithProvider(longAgo, user.BeginWithProviderRequest{Provider: b.name, Link: true})
	_, linkErr := providers.LinkIdentity(longAgo, user.ProviderProof(p))
	_, unlinkErr := providers.UnlinkIdentity(longAgo, user.UnlinkIdentityRequest{})
	for _, err := range []error{beginErr, linkErr, unlinkErr} {
		require.ErrorContains(t, err, "recent sign-in")
	}

	linked := dora.finishLink(p).OK(t, http.StatusCreated, identityFields...)
	require.Equal(t, []string{linked["id"].(string)}, dora.identityIDs())
	require.Equal(t, id, b.session("dora").UserID)
	dirk.finishLink(dirk.prove("dora", true)).Problem(t, http.StatusConflict, "identity_taken")
	dirk.unlink(linked["id"].(string)).Problem(t, http.StatusNotFound, "identity_not_found")
}

func testUnlinking(t *testing.T, b browser) {
	erin := b.with(b.session("erin@example.com").AccessToken)
	first := erin.identityIDs()[0]
	erin.unlink(first).Problem(t, http.StatusConflict, "last_sign_in_method")

	second := erin.link("erin")
	throughSecond := b.session("erin")
	erin = b.with(decode[struct{ Session session }](t, erin.unlink(second), http.StatusOK).Session.AccessToken)
	require.Equal(t, []string{first}, erin.identityIDs())
	b.do(http.MethodPost, "/sessions/refresh", map[string]string{"refresh_token": throughSecond.RefreshToken}).
		Problem(t, http.StatusUnauthorized, "invalid_refresh_token")
	b.signIn("erin").Problem(t, http.StatusForbidden, "email_missing")

	_, token := b.node.SignUp(t, "emil@example.com")
	hasPassword := b.with(token)
	hasPassword.unlink(hasPassword.link("emil")).OK(t, http.StatusOK, "session")
}

func testReset(t *testing.T, b browser) {
	const email = "fay@example.com"
	stranger := b.session("unverified:" + email)
	b.with(stranger.AccessToken).link("stranger@example.com")
	proven := b.with(stranger.AccessToken).link("Fay@example.com")

	b.do(http.MethodPost, "/users/reset-link", map[string]string{"email": email}).OK(t, http.StatusAccepted, "message")
	reset := map[string]string{"token": awaitResetToken(t, b.node), "password": modulestest.Password}
	require.Equal(t, http.StatusNoContent, b.do(http.MethodPost, "/users/reset-password", reset).Status)

	require.Equal(t, []string{proven}, b.with(b.node.SignIn(t, email)).identityIDs())
	b.signIn("unverified:"+email).Problem(t, http.StatusConflict, "email_taken")
	require.NotEqual(t, stranger.UserID, b.session("stranger@example.com").UserID)
}

// awaitResetToken returns the token of the node's first reset link. Notices of other cases may come before it.
func awaitResetToken(t *testing.T, n *modulestest.Node) string {
	link := regexp.MustCompile(`reset-password#token=(\S+)`)
	for count := 1; ; count++ {
		if found := link.FindStringSubmatch(n.AwaitMails(t, count)[count-1].Text); found != nil {
			return found[1]
		}
	}
}

func testForeignDomains(t *testing.T, b browser) {
	newMember := func(email, host string) modulestest.Member {
		m := b.node.NewOrg(t, email)
		operators := modulestest.Client[org.Operators](b.node, "org", contract.Node)
		_, err := operators.ChangeHosts(t.Context(), org.HostsRequest{Org: m.Org, Add: []string{host}})
		require.NoError(t, err)
		b.with(m.Token).link(email)
		return m
	}
	north := newMember("north@example.com", "north.example.org")
	south := newMember("south@example.com", "south.shop.example.com")

	foreign := b.at("https://north.example.org")
	require.Equal(t, north.User, foreign.session("north@example.com").UserID)
	// The site on which a flow began decides, not the one on which it is finished.
	b.finishSignIn(foreign.prove("south@example.com", false)).Problem(t, http.StatusForbidden, "site_not_trusted")
	b.with(north.Token).finishLink(foreign.with(north.Token).prove("victim", true)).Problem(t, http.StatusForbidden, "site_not_trusted")
	foreign.signIn("newcomer@example.com").Problem(t, http.StatusForbidden, "site_not_trusted")
	b.at("https://south.shop.example.com").session("newcomer@example.com")
	b.node.Join(t, south.Org, "north@example.com")
	foreign.signIn("north@example.com").Problem(t, http.StatusForbidden, "site_not_trusted")
}

func testImportAndDeletion(t *testing.T, b browser) {
	const login = "unverified:gus@example.com"
	first := b.session(login)
	row := user.ImportedAccount{Email: "gus@example.com", Name: "Gus", EmailVerified: true}
	merged, err := modulestest.Client[user.Merger](b.node, "user", contract.Node).
		MergeAccounts(t.Context(), user.MergeRequest{ImportRequest: user.ImportRequest{Accounts: []user.ImportedAccount{row}}})
	require.NoError(t, err)
	require.Equal(t, 1, merged.Existing)
	require.Equal(t, profile{Name: "gus", Email: row.Email, HasNoPassword: true}, b.with(first.AccessToken).profile(),
		"an import gives nothing to a stranger who has the address")

	require.Equal(t, http.StatusNoContent, b.with(first.AccessToken).do(http.MethodDelete, "/users/"+first.UserID, nil).Status)
	require.NotEqual(t, first.UserID, b.session(login).UserID)
}
