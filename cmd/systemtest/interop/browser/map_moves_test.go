package browser

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMapFollowsAMove moves the module order to an empty node, and checks that the map has no edge left at the old node.
func TestMapFollowsAMove(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := startNode(t, dir, "a")
	startNode(t, dir, "b", "-m", "none", "--join", a.GossipAddr())
	b := newTab(t, 1280, false)
	b.open(a.admin + "/console/#/nodes?node=b")
	b.awaitText("main", "Writes waiting")
	evalJS[any](b, "location.hash = '#/'")
	b.awaitText(".map", "ready, no modules")
	b.saveScreenshot("move-before")
	token := signUp(t, a)
	placeOrdersUntil(t, a, token, func() bool { return slices.Contains(evalJS[[]string](b, listEdgesJS), "order ⇢ user") })

	a.RunCommand("move", "order", "--to", "b")
	b.awaitText("[data-chip='b/order']", "data")
	b.awaitAbsent("[data-chip='a/order']")
	placeOrdersUntil(t, a, token, func() bool {
		lines := slices.DeleteFunc(evalJS[[]string](b, listEdgesJS), func(l string) bool { return !strings.Contains(l, "order") })
		return strings.Join(lines, ";") == "gateway → order network;order ⇢ user network;user ⇢ order network"
	})
	b.awaitText(".verdict", "All is well.")
	b.awaitText("main", "order moved from node a to node b")
	b.saveScreenshot("move-after")
	require.Empty(t, b.takeErrors())
}

// TestArrowsFollowASplit splits one node into three. The boxes change their sizes, because they name other nodes.
func TestArrowsFollowASplit(t *testing.T) {
	t.Parallel()
	s := startFakeAdmin(t, singleNodeMap(), nil)
	b := newTab(t, 1280, false)
	b.open(s.URL + "/console/")
	b.awaitText("[data-box=order]", "on laptop")

	s.setMap(threeNodeMap())
	b.awaitText("[data-box=order]", "on orders")
	require.Empty(t, evalJS[[]string](b, layoutFaultsJS))
	require.Len(t, evalJS[[]string](b, listArrowsJS), 6)
	b.saveScreenshot("split")
}

func TestMovesAreShown(t *testing.T) {
	t.Parallel()
	p := threeNodeMap()
	p.Moves = []string{"order is moving from node b to node c: copied 1 MiB of 4 MiB (25%)"}
	stalled := object{"module": "order", "from": "b", "to": "c", "step": "given", "error": "node c does not answer", "next": "start node c"}
	s := startFakeAdmin(t, p, map[string]any{"/cluster": object{"nodes": []object{
		{"node": "b", "state": "ready", "status": object{"modules": []object{}, "log": object{"level": "info"}, "moves": []object{stalled}}},
	}}})
	b := newTab(t, 1280, false)
	b.open(s.URL + "/console/")
	b.awaitText(".verdict", p.Moves[0])
	b.saveScreenshot("move-copying")
	evalJS[any](b, "location.hash = '#/nodes?node=b'")
	b.awaitText(".refusal", "node c does not answer → start node c")
	require.Empty(t, b.takeErrors())
}
