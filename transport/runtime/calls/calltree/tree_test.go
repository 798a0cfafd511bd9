package calltree_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/routestats"
)

// measure makes a request, and returns its tree and the response.
func measure(t *testing.T, n *modulestest.Node, path string) (callctx.Tree, *httptest.ResponseRecorder) {
	t.Helper()
	ctx, journal := callctx.WithJournal(t.Context(), time.Now())
	journal.Measure()
	r, w := httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer x")
	n.API.ServeHTTP(w, r)
	return journal.End(), w
}

func samplesOf(t *testing.T, n *modulestest.Node, route string) routestats.RouteSamples {
	t.Helper()
	for _, r := range n.API.Samples() {
		if r.Route == route {
			return r
		}
	}
	require.FailNow(t, "no samples", route)
	return routestats.RouteSamples{}
}

// TestTreeIsTheSameInEveryMode has one program in one process, encoded, and with each module on its own node.
func TestTreeIsTheSameInEveryMode(t *testing.T) {
	t.Parallel()
	for _, mode := range modulestest.Modes() {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			var late sync.WaitGroup
			release := make(chan struct{})
			n := modulestest.Start(t, mode, program(&late, release))
			place := map[bool]string{false: "local", true: "remote"}[mode.Name == "wire"]
			checkBriefRequests(t, n)
			checkShapes(t, n, place)
			checkParallelCalls(t, n)
			checkLongLoop(t, n)
			checkHandler(t, n)

			tree, _ := measure(t, n, "/cart/late")
			close(release)
			good := samplesOf(t, n, "/cart/{kind}").Good
			late.Wait()
			require.Equal(t, "gateway>cart.do", shape(tree), "nobody waited for the late call")
			require.Equal(t, tree, good[len(good)-1].Tree)
		})
	}
}

// checkBriefRequests has a route whose handlers make one call each, until one makes two.
func checkBriefRequests(t *testing.T, n *modulestest.Node) {
	sites := func(path string) (known []bool) {
		n.Do(t, modulestest.Request{Method: http.MethodGet, Path: path})
		good := samplesOf(t, n, "/cart/{kind}").Good
		for calls := good[len(good)-1].Tree.Calls; len(calls) > 0; calls = calls[0].Inside.Calls {
			for _, b := range calls {
				known = append(known, b.Site != "")
			}
		}
		return known
	}
	for range 17 {
		require.Equal(t, []bool{true, true, true}, sites("/cart/nested?n=1"))
	}
	require.Equal(t, []bool{false, false, false}, sites("/cart/nested?n=1"), "no stack is read")
	require.NotEmpty(t, samplesOf(t, n, "/cart/{kind}").Largest.Tree.Calls[0].Site)
	tree, _ := measure(t, n, "/cart/nested")
	require.NotEmpty(t, tree.Calls[0].Inside.Calls[0].Site, "a test gets all")
	require.Equal(t, []bool{false, false, false, true}, sites("/cart/nested?n=2"))
	require.Equal(t, []bool{true, true, true, true}, sites("/cart/nested?n=2"))
}

func checkShapes(t *testing.T, n *modulestest.Node, place string) {
	for path, want := range map[string]string{
		"/cart/nested?n=2":  "gateway>cart.do(cart>price.get(price>stock.get price>stock.get))",
		"/mine/nested":      "gateway>stock.get gateway>cart.do(cart>price.get)",
		"/cart/down?n=1":    "gateway>cart.do=warehouse_down(cart>price.get=warehouse_down(price>stock.get=warehouse_down))",
		"/cart/panic?n=1":   "gateway>cart.do=internal(cart>price.get=internal(price>stock.get=internal))",
		"/cart/nested?n=x":  "",
		"/site/?n=1":        "gateway>site.http(site>price.get(price>stock.get))",
		"/site/silent":      "gateway>site.http(site>price.get)",
		"/site/missing?n=1": "gateway>site.http=http_404(site>price.get(price>stock.get))",
	} {
		tree, _ := measure(t, n, path)
		require.Equal(t, want, shape(tree), path)
		require.Equal(t, strings.Count(want, ">"), tree.Count(), path)
		require.Equal(t, tree.Count(), tree.Depth(), path)
		var check func(callctx.Tree, time.Duration)
		check = func(tree callctx.Tree, whole time.Duration) {
			for _, b := range tree.Calls {
				require.Equal(t, place, b.Place, path)
				require.Equal(t, b.Code == "warehouse_down", b.Unavailable, path)
				require.Equal(t, place == "remote", b.Served < b.Took, path)
				require.LessOrEqual(t, b.Start+b.Took, whole, "%s: %s ends after its caller", path, b.Method)
				require.Zero(t, b.Goroutine, path)
				check(b.Inside, b.Served)
			}
		}
		check(tree, time.Hour)
	}
}

func checkParallelCalls(t *testing.T, n *modulestest.Node) {
	for path, count := range map[string]int{"/cart/parallel?n=6": 15, "/cart/deep?n=100": 7} {
		tree, _ := measure(t, n, path)
		require.Equal(t, []int{count, 5}, []int{tree.Count(), tree.Depth()}, "%s: %+v", path, tree)
	}
}

// checkLongLoop has more calls than a tree keeps. They are counted, and the call after the loop is there.
func checkLongLoop(t *testing.T, n *modulestest.Node) {
	tree, _ := measure(t, n, "/cart/loop?n=70")
	require.Equal(t, []int{142, 142}, []int{tree.Count(), tree.Depth()})
	calls := tree.Calls[0].Inside.Calls
	require.Len(t, calls, 65)
	require.Equal(t, []any{6, "stock.get"}, []any{calls[63].Again, calls[64].Method})

	file, number, _ := strings.Cut(calls[0].Site, ":")
	source, err := os.ReadFile(filepath.Base(file))
	require.NoError(t, err)
	line, err := strconv.Atoi(number)
	require.NoError(t, err)
	require.Contains(t, strings.Split(string(source), "\n")[line-1], "the site of the loop")
	require.Equal(t, tree, samplesOf(t, n, "/cart/{kind}").Largest.Tree)
}

func checkHandler(t *testing.T, n *modulestest.Node) {
	_, w := measure(t, n, "/site/")
	require.Contains(t, w.Body.String(), "still measured: false")
	require.NotContains(t, w.Body.String(), "X-Holon-", "the handler does not see that it is measured")
	for name := range w.Header() {
		require.NotContains(t, name, "X-Holon-", "nor does the client")
	}
	r := samplesOf(t, n, "site")
	require.Equal(t, []any{"site", 3, 1}, []any{r.Module, len(r.Good), len(r.Failed)})
	for _, s := range append(r.Good, r.Failed...) {
		require.Len(t, s.Tree.Calls, 1)
	}
}
