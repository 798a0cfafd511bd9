package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestMap shows the same modules on one node and on three. Only the second map may have edges that cross the network.
func TestMap(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]clusterMap{"together": singleNodeMap(), "three": threeNodeMap()} {
		s := startFakeAdmin(t, p, nil)
		b := newTab(t, 1280, name == "together")
		b.open(s.URL + "/console/")
		b.awaitText(".verdict", "All is well.")
		b.awaitTrue("() => document.querySelectorAll('.diagram .line').length === 6")
		require.Equal(t, name == "three", evalJS[int](b, "document.querySelectorAll('.diagram .pipe').length") == 5)
		b.saveScreenshot(name)
		require.Empty(t, b.takeErrors())
	}
}

// TestMapOfBrokers checks that outlets and inlets appear on the map, in its side panel and on the events page.
func TestMapOfBrokers(t *testing.T) {
	t.Parallel()
	p := mapWithBrokers()
	s := startFakeAdmin(t, p, map[string]any{"/events/cluster": object{"items": []object{}, "outlets": p.Outlets, "inlets": p.Inlets,
		"backlog": []object{{"node": "users", "module": "user", "subscriber": "outlet.warehouse", "open": 52, "parked": 0}}}})
	b := newTab(t, 1280, false)
	b.open(s.URL + "/console/")
	b.awaitTrue("() => document.querySelectorAll('.diagram .line').length === 10")
	b.awaitText("[data-chip='/outlet.warehouse'].failing", "cannot send")
	b.awaitText("[data-chip='/inlet.payments']", "receiving")
	require.Subset(t, evalJS[[]string](b, "[...document.querySelectorAll('.map text')].map(t => t.textContent)"), []string{"52 waiting", "4/s"})
	b.awaitText("[data-box='outlet.partner'].troubled", "2 parked")
	require.Empty(t, evalJS[[]string](b, layoutFaultsJS))
	b.saveScreenshot("brokers")

	evalJS[any](b, "document.querySelector('[data-chip=\"/outlet.warehouse\"]').click()")
	b.awaitText("aside", "connection refused")
	b.awaitText("aside", "52 events waiting")
	b.saveScreenshot("brokers-outlet")

	evalJS[any](b, "location.hash = '#/events'")
	b.awaitText("main", "more than 50 events wait")
	b.awaitText("main", "1,200")
	b.saveScreenshot("brokers-events")
	require.Zero(t, evalJS[int](b, "document.querySelectorAll('main img').length"))
	require.Empty(t, b.takeErrors())
}

// TestMapOfAnOutlet checks the map of a real node whose webhook receiver always fails.
func TestMapOfAnOutlet(t *testing.T) {
	t.Parallel()
	busy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	t.Cleanup(busy.Close)
	dir := t.TempDir()
	config := fmt.Sprintf(`outlets: {partner: {topics: ["*"], webhook: {url: %q, secret: whsec_%s}}}`, busy.URL, strings.Repeat("abcd", 8))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "holon.yaml"), []byte(config), 0o600))
	n := startNode(t, dir, "laptop", "--config", "holon.yaml")
	signUp(t, n)
	b := newTab(t, 1280, false)
	b.open(n.admin + "/console/#/?at=%2Foutlet.partner")
	b.awaitText(".verdict", "outlet partner cannot send")
	b.awaitText("aside", "1 event waiting")
	b.saveScreenshot("real-outlet")
	require.Empty(t, b.takeErrors())
}

// signUp creates an account, signs in, and returns the access token.
func signUp(t *testing.T, n *node) string {
	t.Helper()
	require.Equal(t, 201, n.post(t, "/users", "", `{"name":"Ada Lovelace","email":"ada@example.com","password":"correct horse"}`)["status"])
	return n.post(t, "/sessions", "", `{"email":"ada@example.com","password":"correct horse"}`)["access_token"].(string)
}

// placeOrdersUntil keeps placing orders until done returns true.
func placeOrdersUntil(t *testing.T, n *node, token string, done func() bool) {
	t.Helper()
	require.Eventually(t, func() bool {
		n.post(t, "/orders", token, `{"currency":"EUR","items":[{"sku":"book-1","quantity":2,"unit_price":1999}]}`)
		return done()
	}, pageTimeout, 50*time.Millisecond)
}

// listEdgesJS is a script that lists the traffic between modules from the side panel. Remote traffic has the suffix "network".
const listEdgesJS = `[...document.querySelectorAll('aside tbody tr')].map(r => r.cells[0].innerText.replace(/\s+/g, ' ').trim()).sort()`

// TestMapOfOneAndThreeNodes sends the same requests to one real node and to three. The maps must have the same edges, local in the
// first and remote in the second.
func TestMapOfOneAndThreeNodes(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	one := startNode(t, t.TempDir(), "laptop")
	dir := t.TempDir()
	edge := startNode(t, dir, "edge", "-m", "gateway,registry")
	startNode(t, dir, "c", "-m", "user", "--join", edge.GossipAddr())
	order := startNode(t, dir, "b", "-m", "order", "--join", edge.GossipAddr())
	want := []string{"gateway → order", "gateway → user", "order ⇢ user", "user ⇢ order"}
	tokens := make(map[*node]string)
	tabs := make(map[*node]*tab)
	for _, n := range []*node{one, edge} {
		b := newTab(t, 1280, false)
		b.open(n.admin + "/console/")
		tokens[n], tabs[n] = signUp(t, n), b
		place := ""
		if n == edge {
			place = " network"
		}
		placeOrdersUntil(t, n, tokens[n], func() bool {
			lines := evalJS[[]string](b, listEdgesJS)
			return len(lines) == len(want) && strings.Join(lines, ";") == strings.Join(want, place+";")+place
		})
		b.awaitText(".verdict", "All is well.")
		b.saveScreenshot("real-" + n.Name)
		require.Empty(t, b.takeErrors())
	}

	// Kill the node that runs order, and then start order on a new node.
	b := tabs[edge]
	order.Kill()
	b.awaitText(".nodes .silent, .nodes .lost", "b ")
	b.awaitText(".verdict", "order runs nowhere")
	b.awaitText("[data-chip='b/order']", "lost")
	b.awaitText(".nowhere", "runs nowhere")
	b.saveScreenshot("real-lost")
	startNode(t, dir, "d", "-m", "order", "--join", edge.GossipAddr())
	b.awaitText("[data-chip='d/order'].ready", "on d")
	b.awaitText(".verdict", "Working now, after a failure. node b was lost")
	b.awaitText("main", "order moved from node b to node d")
	b.saveScreenshot("real-again")
	require.Empty(t, b.takeErrors())
}
