package browser

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// startBuggyProgram starts the program with planted bugs on three nodes: the gateway on n1, shelf on n2 and price on n3.
func startBuggyProgram(t *testing.T, args ...string) *node {
	t.Helper()
	p := nodetest.Build(t, "cmd/systemtest/testdata/buggy")
	p.Env = holonProgram(t).Env
	gateway := p.StartCluster(t, t.TempDir(), []string{"gateway", "shelf", "price"}, args...)[0]
	return &node{Node: gateway, admin: "http://" + gateway.Admin}
}

// bugSite returns the file and line that the program's source marks with "bug: name".
func bugSite(t *testing.T, name string) string {
	t.Helper()
	source, err := os.ReadFile("../../testdata/buggy/main.go")
	require.NoError(t, err)
	line := slices.IndexFunc(strings.Split(string(source), "\n"), func(line string) bool { return strings.HasSuffix(line, "// bug: "+name) })
	require.Positive(t, line)
	return fmt.Sprintf("buggy/main.go:%d", line+1)
}

// requireStatus sends a GET request to the public API.
func (n *node) requireStatus(t *testing.T, path string, want int) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.URL+path, nil)
	require.NoError(t, err)
	response, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	require.NoError(t, err)
	require.Equal(t, want, response.StatusCode)
}

// followLinks starts at the map, and clicks one link for each text.
func (b *tab) followLinks(texts ...string) {
	b.t.Helper()
	evalJS[any](b, "location.hash = '#/'")
	b.awaitText(".map", "gateway")
	for _, text := range texts {
		b.awaitTrue("text => { const a = [...document.links].find(a => a.innerText.trim() === text); a?.click(); return Boolean(a) }", text)
	}
}

// requireReadable checks the open page for accessibility violations and overflow, and saves its picture.
func (b *tab) requireReadable(picture string) {
	b.t.Helper()
	axe, err := os.ReadFile("testdata/axe-core/axe.min.js")
	require.NoError(b.t, err)
	evalJS[any](b, "if (!window.axe) {"+string(axe)+"}; 0")
	b.saveScreenshot(picture)
	require.Empty(b.t, evalJS[[]string](b, accessibilityViolationsJS), picture)
	require.LessOrEqual(b.t, evalJS[int](b, "document.documentElement.scrollWidth - innerWidth"), 0, "%s is wider than the screen", picture)
}

// TestPlantedBugs finds a slow query, a panic on another node and a handler that fails twice, each with two clicks from the map.
func TestPlantedBugs(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	n := startBuggyProgram(t, "--keep-requests", "50", "--delivery-retry", "100ms,300ms")
	n.requireStatus(t, "/books/search", 200)
	n.requireStatus(t, "/books/dune/price", 500)
	n.post(t, "/books/?shelf=7", "", `{"title":"it's <b>Dune</b>"}`)

	for _, screen := range []struct {
		name  string
		width int64
	}{{"wide", 1280}, {"small", 390}} {
		b := newTab(t, screen.width, screen.width < 1000)
		b.open(consoleLoginURL(t, n))
		b.awaitText("#notice", "You can change things from here now.")

		b.followLinks("Requests", "GET /books/search")
		b.awaitText(".longest", "WITH RECURSIVE pages(n) AS (SELECT ? UNION")
		b.awaitText(".longest", bugSite(t, "slow"))
		b.requireReadable("slow-query-" + screen.name)

		b.followLinks("Requests", "GET /books/dune/price")
		b.awaitText(".cause", "nil pointer dereference in price.get on node n3, at systemtest/testdata/"+bugSite(t, "nil"))
		b.requireReadable("panic-" + screen.name)

		b.followLinks("Requests", "POST /books/")
		b.awaitText(".attempt-step", "price.events handles shelf.added attempt 3")
		b.awaitText(".attempt-step", "attempt 1 the price list is locked")
		b.awaitText(".attempt-step", "attempt 2 the price list is locked")
		b.awaitText(".log-step", "adding a book")
		b.requireReadable("failing-handler-" + screen.name)
		require.Zero(t, evalJS[int](b, "document.querySelectorAll('main b').length"), "a client's markup stays text")

		evalJS[any](b, "document.querySelector('.unfold').click()")
		b.awaitText(".sql-step", "INTO inbox")

		// From the request to all work with its event key, and back.
		evalJS[any](b, "document.querySelector('.event-step a[href*=search]').click()")
		b.awaitText("main tr", "POST /books/ request led to shelf.added")
		evalJS[any](b, "document.querySelector('main a[href*=trace_id]').click()")
		b.awaitText(".event-step", "shelf.added")

		// From the request to its event, and back.
		evalJS[any](b, "document.querySelector('.event-step a').click()")
		b.awaitTrue("() => { const a = document.querySelector('main a[href*=trace_id]'); a?.click(); return Boolean(a) }")
		b.awaitText("main h1", "POST /books/")
		b.awaitText(".command", "curl")
		require.Empty(t, b.takeErrors())
		if screen.name == "small" {
			curl := evalJS[string](b, "[...document.querySelectorAll('.command code')].map(c => c.textContent).find(c => c.startsWith('curl'))")
			require.Contains(t, curl, "shelf=7")
			out, err := exec.CommandContext(t.Context(), "sh", "-c", curl+" --noproxy '*'").Output()
			require.NoError(t, err)
			require.Contains(t, string(out), `"title":"it's \u003cb\u003eDune`)
		}
		b.close()
	}
}

// TestCauseOfAnInternalError checks that a 500 shows its cause even on nodes that keep no other requests.
func TestCauseOfAnInternalError(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	n := startBuggyProgram(t)
	b := newTab(t, 1280, false)
	b.open(n.admin + "/console/")
	for path, cause := range map[string]string{
		"/books/panic":      "panic: the shelf has collapsed in shelf on node n2, at systemtest/testdata/" + bugSite(t, "handler"),
		"/books/typo":       "no such table: boks (1) in shelf on node n2, at systemtest/testdata/" + bugSite(t, "typo"),
		"/books/dune/price": "in price.get on node n3, at systemtest/testdata/" + bugSite(t, "nil"),
	} {
		n.requireStatus(t, path, 500)
		b.followLinks("Requests", "GET "+path)
		b.awaitText(".cause", cause)
		b.awaitText(".facts", "GET "+strings.Replace(path, "dune", "{title}", 1))
	}
	b.requireReadable("cause-only")

	evalJS[any](b, "location.hash = '#/requests?trace_id="+testTraceID+"'")
	b.awaitText(".empty", "start every node with --keep-requests 500")
}
