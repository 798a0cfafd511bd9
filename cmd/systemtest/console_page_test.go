package systemtest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestConsoleFiles holds what stands around the page. What it does is tested in a browser, in cmd/systemtest/interop/browser.
func TestConsoleFiles(t *testing.T) {
	t.Parallel()
	node := start(t, t.TempDir())
	addr := &person{t: t, url: "http://" + node.Admin}
	page := addr.ask(200, "GET", "/console/", "")
	require.Equal(t, "text/html; charset=utf-8", page.header.Get("Content-Type"))
	for _, name := range []string{"/console/", "/console/app.js", "/console/icon.svg", "/console/nothing.js"} {
		h := addr.ask(map[bool]int{true: 404, false: 200}[name == "/console/nothing.js"], "GET", name, "").header
		require.Contains(t, h.Get("Content-Security-Policy"), "default-src 'none'; script-src 'self';", name)
		require.Equal(t, []string{"nosniff", "no-referrer", "same-origin", "no-cache"},
			[]string{h.Get("X-Content-Type-Options"), h.Get("Referrer-Policy"), h.Get("Cross-Origin-Resource-Policy"), h.Get("Cache-Control")}, name)
	}
	addr.ask(304, "GET", "/console/", "", "If-None-Match", page.header.Get("ETag"))
	addr.ask(404, "GET", "/console/vendor/", "")

	// A program that asks for / gets a list of paths, and a person the page.
	require.Contains(t, string(addr.ask(200, "GET", "/", "").raw), `"/console/"`)
	require.Equal(t, page.raw, addr.ask(200, "GET", "/", "", "Accept", "text/html,application/xhtml+xml").raw)

	// A link on another page may open the console, and another page may do nothing else with it.
	link := []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "navigate", "Sec-Fetch-Dest", "document"}
	addr.ask(200, "GET", "/console/", "", link...)
	addr.ask(403, "GET", "/status", "", link...)
	addr.ask(403, "GET", "/console/", "", "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "navigate", "Sec-Fetch-Dest", "iframe")
	addr.ask(403, "GET", "/console/app.js", "", "Sec-Fetch-Site", "same-site", "Sec-Fetch-Mode", "no-cors", "Sec-Fetch-Dest", "script")
}
