package browser

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/pquerna/otp/totp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/openidtest"
	"holon/transport/runtime/testkit/testenv"
)

// TestWaysToSignIn signs in to docs/examples/grants through a real OpenID provider, with a code, a recovery code and a passkey.
func TestWaysToSignIn(t *testing.T) {
	t.Parallel()
	program := nodetest.Build(t, "docs/examples/grants")
	// start starts nodes behind a load balancer. gateways is the number of nodes, from the first, that get its requests.
	start := func(t *testing.T, modulesPerNode []string, gateways int, args ...string) (site string) {
		balancer := startBalancer(t)
		args = append(args, "--config", writeSignInConfig(t, balancer.url, ""))
		balancer.serve(program.StartCluster(t, t.TempDir(), modulesPerNode, args...)[:gateways]...)
		return balancer.url
	}

	t.Run("one process", func(t *testing.T) {
		t.Parallel()
		useEveryWayToSignIn(t, start(t, []string{grantsModules}, 1))
	})
	t.Run("split", func(t *testing.T) {
		testenv.Deep(t)
		t.Parallel()
		useEveryWayToSignIn(t, start(t, strings.Split(grantsModules, ","), 1))
	})
	t.Run("replicas", func(t *testing.T) {
		testenv.Deep(t)
		t.Parallel()
		database := postgrestest.Database(t)
		program.Run(t, "db", "init", database)
		useEveryWayToSignIn(t, start(t, []string{grantsModules, grantsModules}, 2, "--database", database))
	})
}

func useEveryWayToSignIn(t *testing.T, site string) {
	olga := openGrants(t, site)
	olga.addAuthenticator()
	olga.clickSelector("a#sign-in")
	olga.awaitText("#providers", "Continue with Acme")
	olga.requireReadable("sign-in")
	olga.signInAtProvider("olga@example.com")
	south := site + "/#org=" + olga.found("South", "30000")
	signOut := func() {
		olga.awaitAddress(south)
		olga.awaitText("#me", "olga · owner")
		olga.clickSelector("#sign-out")
		olga.clickSelector("a#sign-in")
	}

	// She cannot require a second factor before she has one.
	olga.clickSelector("#require-factor")
	olga.clickSelector("#needs-factor a")
	secret, recoveryCodes := olga.setUpCodes()
	olga.awaitText("#factors", "Authenticator app")
	olga.fillForm("#add-passkey", "name", "<i>Laptop</i>")
	olga.clickSelector("#add-passkey button")
	olga.awaitText("#factors", "<i>Laptop</i>")
	olga.awaitText("#identities", "olga@example.com")
	olga.requireReadable("sign-in-security")
	olga.clickSelector("#back")
	olga.clickSelector("#require-factor")
	olga.awaitTrue("async () => (await (await fetch('/orgs')).json()).items[0].require_second_factor")
	signOut()

	// The provider alone gives no session now. The setup has used up the current code, and the server also accepts the next.
	olga.signInAtProvider("olga@example.com")
	olga.awaitStep("", "code")
	require.Equal(t, http.StatusUnauthorized, evalJS[int](olga, "fetch('/users/me').then(r => r.status)"))
	olga.requireReadable("sign-in-second-factor")
	code := codeAt(t, secret, time.Now().Add(30*time.Second))
	olga.press(code + kb.Enter)
	signOut()

	olga.signInAtProvider("olga@example.com")
	olga.awaitStep("", "code")
	olga.press(code + kb.Enter)
	olga.awaitFieldError("code", "This code is wrong, or was used already.")
	olga.useRecoveryCode(recoveryCodes[0])
	signOut()

	olga.signInAtProvider("olga@example.com")
	olga.useRecoveryCode(recoveryCodes[0])
	olga.awaitFieldError("code", "This code is wrong, or was used already.")
	olga.clickSelector("#second-factor-page #passkey button")
	signOut()

	olga.clickSelector("#sign-in-page #passkey button")
	olga.awaitAddress(south)
	olga.awaitText("#me", "olga · owner")

	// Without her factors, she is only an applicant at her own foundation.
	olga.clickSelector("#security")
	olga.clickSelector("#factors button")
	olga.awaitText("[role=status]:focus", "The factor is removed.")
	require.False(t, evalJS[bool](olga, `{
		document.querySelector('#factors button').dispatchEvent(new MouseEvent('click', {detail: 2, bubbles: true, cancelable: true}))
		Boolean(document.querySelector('[aria-busy]'))
	}`), "a double click must not remove the next factor")
	olga.clickSelector("#factors button")
	olga.awaitAbsent("#factors li")
	olga.clickSelector("#back")
	olga.awaitText("#needs-factor:not([hidden])", "you need a second factor")
	olga.awaitTrue("() => document.querySelector('#me').textContent === 'olga'")
	olga.awaitText("#funds", "Arts")
	olga.saveScreenshot("sign-in-needs-factor")
	olga.requireNoScriptErrors()
}

// TestRequiredSetupAndLinking uses the pages of a program that requires a second factor, and has no cookie.
func TestRequiredSetupAndLinking(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	balancer := startBalancer(t)
	config := writeSignInConfig(t, balancer.url, "require_second_factor: true")
	program := nodetest.Build(t, "cmd/systemtest/testdata/orgprogram")
	balancer.serve(program.StartCluster(t, t.TempDir(), []string{"gateway,user,org"}, "--config", config)...)
	b := newTab(t, 400, true, chromedp.WithNewBrowserContext())

	b.visit(balancer.url + "/users/sign-up" + toDestination)
	b.signUp("Ada", "ada@example.com")
	b.awaitText("[role=status]:focus", "This site requires a second factor.")
	_, recoveryCodes := b.setUpCodes()
	b.clickSelector("#sign-out button")
	b.awaitStep("You are signed out.", "email")

	b.signInAtProvider("ada@example.com")
	b.awaitStep("Your address has an account already.", "email")
	require.NotContains(t, evalJS[string](b, "location.href"), "response=")
	b.visit(balancer.url + "/users/security" + toDestination)
	b.signIn("ada@example.com", "correct horse")
	b.useRecoveryCode(recoveryCodes[0])
	b.awaitText("#codes-left", fmt.Sprint("left: ", len(recoveryCodes)-1))

	// The server asks for a new sign-in only after minutes, so the page gets that response from here.
	evalJS[any](b, `window.fetch = async () => Response.json({code: 'recent_sign_in_required'}, {status: 403})`)
	b.clickSelector("#providers button")
	b.awaitStep("Sign in again to confirm that it is you.", "password")
	b.press("correct horse" + kb.Enter)
	b.useRecoveryCode(recoveryCodes[1])

	b.awaitText("#providers", "Link Acme")
	b.signInAtProvider("ada@example.com")
	b.awaitText("[role=status]", "The provider is linked.")
	b.clickSelector("#identities button")
	b.awaitText("[role=status]:focus", "The provider is unlinked.")
	b.clickSelector("#renew-codes button")
	require.NotContains(t, b.saveRecoveryCodes(), recoveryCodes[2])
	b.awaitText("#codes-left", fmt.Sprint("left: ", len(recoveryCodes)))
	require.Equal(t, balancer.url+destination, evalJS[string](b, "document.querySelector('#back').href"))
	b.requireNoScriptErrors()
}

// writeSignInConfig starts a provider, and returns a configuration file with it. setting is a further line of the section user.
func writeSignInConfig(t *testing.T, site, setting string) string {
	t.Helper()
	provider := openidtest.Start(t, site+"/sessions/providers/acme/callback")
	config := fmt.Sprintf(`user:
  url: %s
  providers:
    - {name: acme, title: Acme, issuer: %q, client_id: %s, client_secret: %s}
  %s
`, site, provider.Issuer, openidtest.ClientID, openidtest.ClientSecret, setting)
	path := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(path, []byte(config), 0o600))
	return path
}

// signInAtProvider presses the page's button for the provider, and sends the provider's form.
func (b *tab) signInAtProvider(login string) {
	b.t.Helper()
	b.clickSelector("#providers button")
	b.fillForm("form:has([name=login])", "login", login)
	b.clickSelector("form:has([name=login]) button")
}

// addAuthenticator gives the tab a device for passkeys, which verifies its user without a prompt.
func (b *tab) addAuthenticator() {
	b.t.Helper()
	callCDP(b, webauthn.Enable, webauthn.EnableParams{})
	callCDP(b, webauthn.AddVirtualAuthenticator, webauthn.AddVirtualAuthenticatorParams{Options: &webauthn.VirtualAuthenticatorOptions{
		Protocol: webauthn.AuthenticatorProtocolCtap2, Transport: webauthn.AuthenticatorTransportInternal,
		HasResidentKey: true, HasUserVerification: true, IsUserVerified: true, AutomaticPresenceSimulation: true,
	}})
}

// setUpCodes adds an authenticator app as the account's first factor.
func (b *tab) setUpCodes() (secret string, recoveryCodes []string) {
	b.t.Helper()
	b.clickSelector("#add-totp button")
	b.awaitTrue("() => document.querySelector('#totp-qr').naturalWidth > 0")
	b.requireReadable(b.t.Name() + "-qr-code")
	secret = strings.ReplaceAll(evalJS[string](b, "document.querySelector('#totp-secret').textContent"), " ", "")
	b.fillForm("#confirm-totp", "code", codeAt(b.t, secret, time.Now()))
	b.clickSelector("#confirm-totp button")
	return secret, b.saveRecoveryCodes()
}

// saveRecoveryCodes waits for new recovery codes, and confirms that they are saved.
func (b *tab) saveRecoveryCodes() []string {
	b.t.Helper()
	b.awaitText("#recovery-heading:focus", "Save these recovery codes")
	b.requireReadable(b.t.Name() + "-recovery-codes")
	codes := strings.Fields(evalJS[string](b, "document.querySelector('#recovery-list').innerText"))
	b.clickSelector("#recovery-codes button")
	b.awaitAbsent("#recovery-list li")
	return codes
}

func (b *tab) useRecoveryCode(code string) {
	b.t.Helper()
	b.clickSelector("#use-factor summary")
	b.fillForm("#recovery", "code", code)
	b.clickSelector("#recovery button")
}

// codeAt returns the code that an authenticator app shows at a time.
func codeAt(t testing.TB, secret string, at time.Time) string {
	t.Helper()
	code, err := totp.GenerateCode(secret, at)
	require.NoError(t, err)
	return code
}
