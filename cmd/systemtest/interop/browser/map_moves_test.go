package browser

import (
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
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

// strayArrowEndsJS is a script that waits for the map's animations, and then lists the ends of arrows that touch no chip.
const strayArrowEndsJS = `(async () => {
	await Promise.all(document.getAnimations().map(a => a.finished))
	const origin = document.querySelector('.map').getBoundingClientRect()
	const chips = [...document.querySelectorAll('[data-chip]')].map(c => c.getBoundingClientRect())
	const touches = (x, y) => chips.some(c => y > c.top && y < c.bottom && Math.min(Math.abs(x - c.left), Math.abs(x - c.right)) < 1)
	return [...document.querySelectorAll('.map .line')].flatMap(l => [l.getPointAtLength(0), l.getPointAtLength(l.getTotalLength())])
		.filter(p => !touches(p.x + origin.left, p.y + origin.top)).map(p => p.x + ',' + p.y)
})()`

// TestArrowsFollowASplit splits one node into three while animations are on. The table grows, so the page measures it while chips slide.
func TestArrowsFollowASplit(t *testing.T) {
	t.Parallel()
	s := startFakeAdmin(t, singleNodeMap(), nil)
	b := newTab(t, 1280, false)
	callCDP(b, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-reduced-motion", Value: "no-preference"}}})
	b.open(s.URL + "/console/")
	b.awaitTrue("() => document.querySelectorAll('.map .line').length === 6")
	evalJS[any](b, `{ const animate = Element.prototype.animate
		Element.prototype.animate = function (...args) { window.animated = true; return animate.apply(this, args) } }; 0`)

	s.setMap(threeNodeMap())
	b.awaitTrue("() => window.animated === true")
	require.Empty(t, evalJS[[]string](b, strayArrowEndsJS))
	require.Equal(t, 6, evalJS[int](b, "document.querySelectorAll('.map .line').length"))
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
