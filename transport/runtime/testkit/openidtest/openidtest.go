// Package openidtest runs a real OpenID provider on loopback, the npm package oidc-provider, for holon's own tests.
//
// The provider shows a form at each sign-in, with the input "login" and the buttons Continue and Cancel. It accepts any login, which
// becomes the subject:
//
//   - ada@example.com has that address, verified;
//   - unverified:ada@example.com is another user, who has the same address without verification;
//   - ada has no address.
//
// The provider requires PKCE, and gives a user's name and address only at its userinfo endpoint.
package openidtest

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// ClientID and ClientSecret are the credentials of the provider's only client.
const (
	ClientID     = "holon"
	ClientSecret = "secret-of-the-test-client"
)

var (
	//go:embed provider.mjs
	script string
	//go:embed package-lock.json
	lockFile []byte
)

// Provider is a running provider.
type Provider struct {
	// Issuer is its URL, such as http://127.0.0.1:4711.
	Issuer string
}

// Start runs a provider until the test ends. If the provider is not installed, Start skips the test, or fails it in CI.
func Start(t testing.TB, redirectURIs ...string) Provider {
	t.Helper()
	client, err := json.Marshal(map[string]any{"client_id": ClientID, "client_secret": ClientSecret, "redirect_uris": redirectURIs})
	require.NoError(t, err)
	ctx := context.WithoutCancel(t.Context()) // the provider ends when its input is closed, also if the test process is killed
	node := exec.CommandContext(ctx, "node", "--input-type=module", "--eval", script, string(client))
	node.Dir = installation(t)
	node.Stderr = t.Output()
	input, err := node.StdinPipe()
	require.NoError(t, err)
	output, err := node.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, node.Start())
	t.Cleanup(func() {
		require.NoError(t, input.Close())
		require.NoError(t, node.Wait())
	})
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if issuer, ok := strings.CutPrefix(lines.Text(), "issuer "); ok {
			return Provider{Issuer: issuer}
		}
	}
	t.Fatal("oidc-provider has ended before it printed its issuer")
	return Provider{}
}

// installation returns the folder in which .ci/install has installed the packages of the lock file.
func installation(t testing.TB) string {
	t.Helper()
	cache := cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
	dir := filepath.Join(cache, "holon-test-tools", "openid-provider")
	installed, _ := os.ReadFile(filepath.Join(dir, "installed")) // a missing file differs from the lock file too
	if _, err := exec.LookPath("node"); err != nil || !bytes.Equal(installed, lockFile) {
		const reason = "node or the pinned oidc-provider is not installed: run .ci/install"
		require.Empty(t, os.Getenv("CI"), reason)
		t.Skip("skipped: " + reason)
	}
	return dir
}

// SignIn acts as a browser: it opens an authorization URL, and sends the form. An empty login cancels the sign-in. SignIn returns the
// URL to which the provider then redirects, without opening it.
func (p Provider) SignIn(t testing.TB, authorizationURL, login string) string {
	t.Helper()
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	browser := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}
	browser.CheckRedirect = func(next *http.Request, _ []*http.Request) error {
		if !strings.HasPrefix(next.URL.String(), p.Issuer+"/") {
			return http.ErrUseLastResponse
		}
		return nil
	}
	send := func(method, address, form string, wantStatus int) (lastURL, location string) {
		request, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(form))
		require.NoError(t, err)
		response, err := browser.Do(request)
		require.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		require.NoError(t, errors.Join(err, response.Body.Close()))
		location = response.Header.Get("Location")
		require.Equal(t, wantStatus, response.StatusCode, "%s %s", location, body)
		return response.Request.URL.String(), location
	}
	formURL, _ := send(http.MethodGet, authorizationURL, "", http.StatusOK)
	_, callback := send(http.MethodPost, formURL, "login="+url.QueryEscape(login), http.StatusSeeOther)
	return callback
}
