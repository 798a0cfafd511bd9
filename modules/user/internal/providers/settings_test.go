package providers_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs"
	"holon/modules/modulestest"
	"holon/modules/user/userfx"
	"holon/transport/runtime/testkit/openidtest"
	"holon/transport/runtime/testkit/testenv"
)

func TestSettings(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	provider := startProvider(t)
	start := func(t *testing.T, change func(*userfx.Settings), more ...modulestest.Option) browser {
		return newBrowser(t, startNode(t, modulestest.InProcess, provider, change, more...), provider)
	}

	t.Run("closed sign-up", func(t *testing.T) {
		b := start(t, func(s *userfx.Settings) { s.SignUpClosed = configs.True })
		b.signIn("ada@example.com").Problem(t, http.StatusForbidden, "sign_up_closed")
		id, token := b.node.SignUpAs(t, "ada@example.com")
		b.with(token).link("ada@example.com")
		require.Equal(t, id, b.session("ada@example.com").UserID)
	})
	t.Run("required verification and factor", func(t *testing.T) {
		b := start(t, func(s *userfx.Settings) {
			s.Mail.Verify = "require"
			s.RequireSecondFactor = true
		})
		b.signIn("unverified:bob@example.com").Problem(t, http.StatusForbidden, "email_not_verified")
		problem := b.signIn("ada@example.com").Problem(t, http.StatusUnauthorized, "second_factor_setup_required")
		require.NotEmpty(t, problem["sign_in_token"])
	})
	t.Run("limit of identities", func(t *testing.T) {
		testenv.Deep(t)
		b := start(t, func(*userfx.Settings) {})
		b = b.with(b.session("ada@example.com").AccessToken)
		for i := range 19 {
			b.link(strconv.Itoa(i))
		}
		b.finishLink(b.prove("more", true)).Problem(t, http.StatusConflict, "too_many_identities")
	})
	t.Run("own page", func(t *testing.T) {
		testenv.Deep(t)
		b := start(t, func(s *userfx.Settings) {
			s.Origins = []string{"https://shop.example.org"}
			s.ProviderPage = "/login"
		})
		_, callback := b.at("https://shop.example.org").visit("ada@example.com", false)
		page, _ := b.callBack(callback)
		require.Equal(t, "https://shop.example.org/login", page)
	})
	t.Run("below a path", func(t *testing.T) {
		testenv.Deep(t)
		b := start(t, func(s *userfx.Settings) { s.Mail.URL = mainSite + pathPrefix })
		ticket, callback := b.visit("ada@example.com", false)
		path, isBelow := strings.CutPrefix(callback, mainSite+pathPrefix)
		require.True(t, isBelow, callback)
		page, response := b.callBack(mainSite + path)
		require.Equal(t, mainSite+pathPrefix+"/users/sign-in", page)
		decode[session](t, b.finishSignIn(proof{ticket, response}), http.StatusCreated)
	})
	t.Run("broken providers", func(t *testing.T) {
		down := httptest.NewServer(http.NotFoundHandler())
		defer down.Close()
		logFile, err := os.Create(filepath.Join(t.TempDir(), "log"))
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, logFile.Close()) })
		b := start(t, func(s *userfx.Settings) {
			s.Providers[1].ClientSecret = "expired-secret"
			s.Providers = append(s.Providers, userfx.ProviderSettings{Name: "down", Issuer: down.URL, ClientID: "a", ClientSecret: "b"})
		}, modulestest.Log(slog.New(slog.NewTextHandler(logFile, &slog.HandlerOptions{Level: slog.LevelDebug}))))

		b.through("down").begin(false).Problem(t, http.StatusServiceUnavailable, "provider_unavailable")
		b.through("twin").signIn("ada@example.com").Problem(t, http.StatusServiceUnavailable, "provider_unavailable")
		ticket, callback := b.visit("ada@example.com", false)
		_, response := b.callBack(callback)
		decode[session](t, b.finishSignIn(proof{ticket, response}), http.StatusCreated)

		log, err := os.ReadFile(logFile.Name())
		require.NoError(t, err)
		require.Contains(t, string(log), "redirect_uri="+mainSite+"/sessions/providers/company/callback")
		require.Contains(t, string(log), "read the discovery document: 404")
		require.Contains(t, string(log), "check client_id and the client secret")
		parsed, err := url.Parse(callback)
		require.NoError(t, err)
		for _, secret := range []string{parsed.Query().Get("code"), ticket, response, openidtest.ClientSecret, "expired-secret"} {
			require.NotContains(t, string(log), secret)
		}
	})
}
