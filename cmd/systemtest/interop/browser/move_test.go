package browser

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMapFollowsAMove shows a node without modules, moves order to it, and finds no line left where order was.
func TestMapFollowsAMove(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := startNode(t, dir, "a")
	startNode(t, dir, "b", "-m", "none", "--join", a.GossipAddr())
	b := newTab(t, 1280, false)
	b.open(a.admin + "/console/#/nodes?node=b")
	b.sees("main", "Writes waiting")
	value[any](b, "location.hash = '#/'")
	b.sees(".map", "ready, no modules")
	b.picture("move-before")
	token := user(t, a)
	orders(t, a, token, func() bool { return slices.Contains(value[[]string](b, between), "order ⇢ user") })

	a.Run("move", "order", "--to", "b")
	b.sees("[data-chip='b/order']", "data")
	b.gone("[data-chip='a/order']")
	orders(t, a, token, func() bool {
		lines := slices.DeleteFunc(value[[]string](b, between), func(l string) bool { return !strings.Contains(l, "order") })
		return strings.Join(lines, ";") == "gateway → order network;order ⇢ user network;user ⇢ order network"
	})
	b.sees(".verdict", "All is well.")
	b.picture("move-after")
	require.Empty(t, b.heard())
}

func TestMovesAreShown(t *testing.T) {
	t.Parallel()
	p := three()
	p.Moves = []string{"order is moving from node b to node c: copied 1 MiB of 4 MiB (25%)"}
	stalled := object{"module": "order", "from": "b", "to": "c", "step": "given", "error": "node c does not answer", "next": "start node c"}
	s := invent(t, p, map[string]any{"/cluster": object{"nodes": []object{
		{"node": "b", "state": "ready", "status": object{"modules": []object{}, "log": object{"level": "info"}, "moves": []object{stalled}}},
	}}})
	b := newTab(t, 1280, false)
	b.open(s.URL + "/console/")
	b.sees(".verdict", p.Moves[0])
	b.picture("move-copying")
	value[any](b, "location.hash = '#/nodes?node=b'")
	b.sees(".refusal", "node c does not answer → start node c")
	require.Empty(t, b.heard())
}
