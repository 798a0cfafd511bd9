package pages_test

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// The tests in cmd/systemtest/interop/browser use the pages in Chromium.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func get(t *testing.T, n *modulestest.Node, path string, header map[string]string) modulestest.Reply {
	t.Helper()
	return n.Do(t, modulestest.Request{Method: http.MethodGet, Path: path, Header: header})
}

// ownModule returns a module whose only route is a public GET.
func ownModule[Out any](path string, handler func(context.Context, *struct{}) (*Out, error)) modules.Module {
	return modules.New(contract.Contract{Module: "site", Major: 1}, modules.Routes(func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodGet, Path: path, ID: "own", Summary: "Own", Access: web.Public}, handler)
	}))
}

func TestPagesAllowOnlyTheirOwnScript(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), userfx.Module()})
	for _, name := range []string{"sign-in", "sign-up", "forgot-password", "second-factor", "security", "reset-password", "verify-email"} {
		page := get(t, n, "/users/"+name+"?return_to=/from-the-request&utm_source=mail", nil)
		require.Equal(t, http.StatusOK, page.Status, "%s", page.Body)
		require.NotContains(t, string(page.Body), "from-the-request")
		require.Equal(t, "no-store", page.Header.Get("Cache-Control"))
		require.Equal(t, "no-referrer", page.Header.Get("Referrer-Policy"))
		script := regexp.MustCompile(`(?s)<script type="module">(.*)</script>`).FindSubmatch(page.Body)[1]
		require.NotRegexp(t, `(?m)^import `, string(script), "an import must have one line, and name what it imports")
		sum := sha256.Sum256(script)
		policy := page.Header.Get("Content-Security-Policy")
		require.Contains(t, policy, "default-src 'none'; script-src 'sha256-"+base64.StdEncoding.EncodeToString(sum[:])+"';")
		require.Contains(t, policy, "frame-ancestors 'none'")
	}
}

func TestProgramRestylesAllPagesAndReplacesOne(t *testing.T) {
	t.Parallel()
	type htmlOut struct {
		ContentType string `header:"Content-Type"`
		Body        []byte `contentType:"text/html"`
	}
	own := ownModule("/users/sign-up", func(context.Context, *struct{}) (*htmlOut, error) {
		return &htmlOut{"text/html", []byte("our own")}, nil
	})
	users := userfx.With(userfx.Options{PageStyle: ":root { --accent: teal }"})
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), users, own})
	require.Equal(t, "our own", string(get(t, n, "/users/sign-up", nil).Body))
	require.Contains(t, string(get(t, n, "/users/sign-in", nil).Body), `<link rel="stylesheet" href="pages.css">`)
	require.Regexp(t, `(?s)@layer holon \{.*\}\n:root \{ --accent: teal \}$`, string(get(t, n, "/users/pages.css", nil).Body))
}

func TestOnlyTheModulesRoutesOfferTheProblemFormat(t *testing.T) {
	t.Parallel()
	type failure struct {
		Failed bool `json:"failed"`
	}
	gateway := gatewayfx.With(gatewayfx.Options{Errors: web.ErrorsAs(func(*http.Request, *web.Problem) failure { return failure{true} })})
	own := ownModule("/secret", func(context.Context, *struct{}) (*struct{}, error) {
		return nil, status.New(status.NotFound, "", "the format hides this")
	})
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gateway, userfx.Module(), own})
	fromPage := map[string]string{"Holon-Errors": "problem"}
	get(t, n, "/users/me", fromPage).Problem(t, http.StatusUnauthorized, "unauthenticated")
	require.JSONEq(t, `{"failed":true}`, string(get(t, n, "/users/me", nil).Body))
	require.JSONEq(t, `{"failed":true}`, string(get(t, n, "/secret", fromPage).Body))
}

// In the mode Wire, the user module runs on another node than the gateway, which alone knows that the program has other users.
func TestOptionsShowAClosedSignUp(t *testing.T) {
	t.Parallel()
	identify := func(*http.Request) (contract.Principal, error) { return contract.Principal{}, nil }
	for isOpen, options := range map[bool]gatewayfx.Options{true: {}, false: {Identify: identify}} {
		modulestest.Each(t, []modules.Module{gatewayfx.With(options), userfx.Module()}, func(t *testing.T, n *modulestest.Node) {
			offered := get(t, n, "/sessions/options", nil).OK(t, http.StatusOK, "providers", "factors", "sign_up_open", "sends_mail")
			require.Equal(t, isOpen, offered["sign_up_open"])
		})
	}
}
