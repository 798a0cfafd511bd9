package systemtest

import (
	"encoding/json"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// runConsoleCommand runs holon console as a process with extra environment variables, and returns its output.
func runConsoleCommand(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()
	c := exec.Command(binary, append([]string{"console", "--config", "none", "--data-dir", dir}, args...)...)
	c.Env = append(append(nodetest.CleanEnv(), "DISPLAY=", "WAYLAND_DISPLAY=", "SSH_CONNECTION="), env...)
	out, err := c.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// parseConsoleURL returns the URL in the output of holon console.
func parseConsoleURL(t testing.TB, text string) *url.URL {
	t.Helper()
	at := strings.Index(text, "http://")
	require.GreaterOrEqual(t, at, 0, text)
	address, err := url.Parse(strings.Fields(text[at:])[0])
	require.NoError(t, err)
	return address
}

// TestConsoleKey checks that the one-time code from holon console is exchanged for a key that authorizes the built-in commands.
func TestConsoleKey(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	out := runConsoleCommand(t, dir, []string{"SSH_CONNECTION=there"})
	require.Contains(t, out, "good once, for one minute")
	require.Contains(t, out, "ssh -L ")
	address := parseConsoleURL(t, out)
	require.Equal(t, node.Admin, address.Host)
	require.Equal(t, admin.ConsolePath, address.Path)
	in, err := url.ParseQuery(address.Fragment)
	require.NoError(t, err)

	page := &apiClient{t: t, url: "http://" + node.Admin}
	sameSite := []string{"Sec-Fetch-Site", "same-origin"}
	const level = `{"level":"debug","seconds":60}`
	refused := page.expect(401, "POST", "/log-level", level, sameSite...)
	require.Equal(t, "console_key", refused.field(t, "code"))
	require.Equal(t, "in a terminal on this machine: holon console", refused.field(t, "hint"))

	ask, err := json.Marshal(admin.ConsoleSessionKeyRequest{Code: in.Get("code")})
	require.NoError(t, err)
	var key admin.ConsoleSessionKey
	require.NoError(t, json.Unmarshal(page.expect(200, "POST", "/console/key", string(ask), sameSite...).body, &key))
	require.Equal(t, "holon console", page.expect(401, "POST", "/console/key", string(ask), sameSite...).field(t, "hint")[len("in a terminal on this machine: "):], "a code is good once")
	page.expect(400, "POST", "/console/key", "{")
	require.Equal(t, "foreign_site", page.expect(403, "POST", "/console/key", string(ask), "Sec-Fetch-Site", "cross-site").field(t, "code"))

	// The key authorizes every built-in command, and reading event payloads.
	client := &apiClient{t: t, url: node.URL}
	client.register("ada@example.com")
	var list admin.EventPage
	require.NoError(t, json.Unmarshal(page.expect(200, "GET", "/events", "").body, &list))
	require.NotEmpty(t, list.Items)
	event := "/events/" + list.Items[0].ID
	require.Contains(t, string(page.expect(200, "GET", event, "").body), "data_withheld")
	page.token = key.Key
	require.NotContains(t, string(page.expect(200, "GET", event, "").body), "data_withheld")
	page.expect(200, "POST", "/log-level", level, sameSite...)
	node.AwaitOutput(`by="console of ` + admin.UserName())

	// The key cannot call methods or open another console, and is invalid after a restart of the node.
	page.expect(403, "POST", "/call", `{"method":"user.rotate_keys","request":"oA=="}`, sameSite...)
	page.expect(401, "POST", "/console/code", `{"user":"eve"}`, sameSite...)
	node.Stop()
	page.url = "http://" + start(t, dir).Admin
	require.Contains(t, page.expect(401, "POST", "/log-level", level, sameSite...).field(t, "detail"), "the node has started again")
}

// TestConsoleOpensTheBrowser checks that holon console starts the browser and exits while the browser is still open.
func TestConsoleOpensTheBrowser(t *testing.T) {
	t.Parallel()
	dir, tools := t.TempDir(), t.TempDir()
	node := start(t, dir)
	opened, closed := filepath.Join(tools, "opened"), filepath.Join(tools, "closed")
	require.NoError(t, syscall.Mkfifo(closed, 0o600))
	browser := "#!/bin/sh\necho \"$1\" > '" + opened + "'\nread line < '" + closed + "'\n"
	for _, name := range []string{"xdg-open", "open"} {
		require.NoError(t, os.WriteFile(filepath.Join(tools, name), []byte(browser), 0o700))
	}
	env := []string{"DISPLAY=:99", "PATH=" + tools + ":" + os.Getenv("PATH")}
	require.Contains(t, runConsoleCommand(t, dir, env, "--look"), "opens in the browser")
	require.Eventually(t, func() bool { info, err := os.Stat(opened); return err == nil && info.Size() > 0 }, time.Minute, 10*time.Millisecond)
	address, err := os.ReadFile(opened)
	require.NoError(t, err)
	require.Equal(t, "http://"+node.Admin+"/console/\n", string(address), "who only looks gets no code")
	require.NoError(t, os.WriteFile(closed, []byte("\n"), 0)) // blocks until the browser reads it, so the browser was still running
}

// TestConsoleFiles checks the security headers, caching and cross-site rules of the console's files. The page itself is tested in
// cmd/systemtest/interop/browser.
func TestConsoleFiles(t *testing.T) {
	t.Parallel()
	node := start(t, t.TempDir())
	addr := &apiClient{t: t, url: "http://" + node.Admin}
	page := addr.expect(200, "GET", "/console/", "")
	require.Equal(t, "text/html; charset=utf-8", page.header.Get("Content-Type"))
	for _, name := range []string{"/console/", "/console/app.js", "/console/icon.svg", "/console/nothing.js"} {
		h := addr.expect(map[bool]int{true: 404, false: 200}[name == "/console/nothing.js"], "GET", name, "").header
		require.Contains(t, h.Get("Content-Security-Policy"), "default-src 'none'; script-src 'self';", name)
		require.Equal(t, []string{"nosniff", "no-referrer", "same-origin", "no-cache"},
			[]string{h.Get("X-Content-Type-Options"), h.Get("Referrer-Policy"), h.Get("Cross-Origin-Resource-Policy"), h.Get("Cache-Control")}, name)
	}
	addr.expect(304, "GET", "/console/", "", "If-None-Match", page.header.Get("ETag"))
	addr.expect(404, "GET", "/console/vendor/", "")

	// For /, a program gets a list of paths and a browser gets the page.
	require.Contains(t, string(addr.expect(200, "GET", "/", "").body), `"/console/"`)
	require.Equal(t, page.body, addr.expect(200, "GET", "/", "", "Accept", "text/html,application/xhtml+xml").body)

	// Another site may link to the console, but may not embed it or load anything else.
	link := []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "navigate", "Sec-Fetch-Dest", "document"}
	addr.expect(200, "GET", "/console/", "", link...)
	addr.expect(403, "GET", "/status", "", link...)
	addr.expect(403, "GET", "/console/", "", "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "navigate", "Sec-Fetch-Dest", "iframe")
	addr.expect(403, "GET", "/console/app.js", "", "Sec-Fetch-Site", "same-site", "Sec-Fetch-Mode", "no-cors", "Sec-Fetch-Dest", "script")
}
