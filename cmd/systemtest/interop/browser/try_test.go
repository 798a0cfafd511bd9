package browser

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"
)

// TestTry sends a request from the Try page through the gateway, and then runs the page's curl command. The service behind the gateway
// must get the same request both times.
func TestTry(t *testing.T) {
	t.Parallel()
	received := make(chan string, 2)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		received <- strings.Join([]string{
			r.Method, r.URL.RequestURI(), r.Header.Get("Authorization"), r.Header.Get("Idempotency-Key"), r.Header.Get("Content-Type"), string(body),
		}, "|")
		w.Header().Set("X-Shelf", "7")
		w.WriteHeader(http.StatusCreated)
		fmt.Fprint(w, `{"id":9007199254740993}`)
	}))
	t.Cleanup(service.Close)
	dir := t.TempDir()
	config := filepath.Join(dir, "holon.yaml")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `gateway:
  routes:
    - {name: books, path: /books, auth: none, upstreams: [{url: %q}]}
`, service.URL), 0o600))
	n := startNode(t, dir, "tried", "--config", config)
	b := newTab(t, 1280, false)
	b.open(consoleLoginURL(t, n))
	b.awaitText("#notice", "You can change things from here now.")

	const body = "{\n  \"title\": \"it's $HOME, \\\"é\\\"\"\n}"
	const want = "PUT|/books?tag[]=a%20b&n=2|Bearer secret|key 1|application/json|" + body
	evalJS[any](b, "location.hash = '#/try?method=PUT&path=/books'")
	b.fillField("token", "secret")
	b.fillField("headers", "idempotency-key: key 1\n")
	b.fillField("body", body)
	b.submitField("path", "/books?tag[]=a b&n=2")
	b.awaitText("main", "Status 201")
	require.Equal(t, want, <-received)
	b.awaitText("main pre", "X-Shelf: 7")
	b.awaitText("main pre", "9007199254740993") // JavaScript's numbers would round it
	b.saveScreenshot("try-sent")

	t.Run("curl", func(t *testing.T) {
		if _, err := exec.LookPath("curl"); err != nil && os.Getenv("CI") == "" {
			t.Skip("needs curl on PATH")
		}
		curl := exec.CommandContext(t.Context(), "sh", "-c", evalJS[string](b, "document.querySelector('.command code').textContent"))
		curl.Env = append(os.Environ(), "no_proxy=*")
		out, err := curl.CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Contains(t, string(out), "201 Created")
		require.Equal(t, want, <-received)
	})

	// The form keeps its content during a visit to the request's page.
	b.tabTo("What this request did")
	b.press(kb.Enter)
	b.awaitText(".steps", "PUT books") // although the node keeps no other successful request
	evalJS[any](b, "history.back()")
	b.awaitTrue("body => document.querySelector('[name=body]')?.value === body", body)

	b.fillField("body", strings.Repeat("x", 70<<10))
	b.clickButton("Send")
	b.awaitText(".refusal", "at most 64 KiB")
	b.fillField("headers", "no colon")
	b.clickButton("Send")
	b.awaitText(".refusal", `A header needs the form "Name: value"`)
	require.Empty(t, received)
}
