package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// teamModules lists the modules of teamprogram, with the modules that each calls and those that get its events. A smaller program has
// the first of them.
var teamModules = []struct{ name, calls, notifies string }{
	{"gateway", "user ticket attachment comment escalation search report organization subscription invoice payment article chat survey " +
		"audit webhook analytics onboarding", ""},
	{"user", "", ""},
	{"ticket", "user attachment team", "escalation notification search survey webhook"},
	{"attachment", "user", ""},
	{"comment", "ticket user attachment", "notification"},
	{"team", "user", ""},
	{"escalation", "ticket team", "ticket"},
	{"notification", "user template", ""},
	{"search", "", ""},
	{"report", "ticket team", ""},
	{"organization", "user", "audit"},
	{"subscription", "organization pricing", ""},
	{"invoice", "subscription tax document", "notification"},
	{"payment", "invoice ledger", "subscription audit"},
	{"pricing", "", ""},
	{"tax", "", ""},
	{"ledger", "", ""},
	{"document", "template", ""},
	{"template", "translation", ""},
	{"translation", "", ""},
	{"article", "user attachment", "search"},
	{"chat", "ticket presence", ""},
	{"presence", "user", ""},
	{"mailbox", "ticket spamfilter", ""},
	{"spamfilter", "", ""},
	{"survey", "user", "analytics"},
	{"audit", "", ""},
	{"webhook", "organization", ""},
	{"analytics", "report", ""},
	{"onboarding", "organization subscription team", ""},
}

// teamGraph returns the modules of a teamprogram of the given size, and the arrows that its map must have.
func teamGraph(size int) (names, arrows []string) {
	for _, m := range teamModules[:size] {
		names = append(names, m.name)
	}
	arrows = []string{"http Clients gateway"}
	for _, m := range teamModules[:size] {
		for kind, targets := range map[string]string{"call": m.calls, "event": m.notifies} {
			for target := range strings.FieldsSeq(targets) {
				if slices.Contains(names, target) {
					arrows = append(arrows, kind+" "+m.name+" "+target)
				}
			}
		}
	}
	return names, arrows
}

// startTeamProgram starts a node for each list of modules, and returns the first node.
func startTeamProgram(t *testing.T, size int, modulesPerNode []string, env ...string) *node {
	t.Helper()
	program := nodetest.Build(t, "cmd/systemtest/testdata/teamprogram")
	program.Env = append([]string{fmt.Sprint("MODULES=", size)}, env...)
	first := program.StartCluster(t, t.TempDir(), modulesPerNode)[0]
	return &node{Node: first, admin: "http://" + first.Admin}
}

// openOnLaptop opens the map in a window of 1366 by 768 pixels.
func openOnLaptop(t *testing.T, address string) *tab {
	t.Helper()
	b := newTab(t, 1366, false)
	b.do(chromedp.EmulateViewport(1366, 768))
	b.open(address + "/console/")
	b.awaitTrue("() => document.querySelector('[data-arrow]') !== null")
	return b
}

// layoutFaultsJS is a script that lists what makes the map hard to read. A short arrow from the gateway begins at no box.
const layoutFaultsJS = `(() => {
	const faults = []
	const boxes = new Map([...document.querySelectorAll('[data-box]')].map(b => [b.dataset.box, b.getBoundingClientRect()]))
	const sheet = document.querySelector('.map')
	if (sheet.scrollWidth > sheet.clientWidth) faults.push('the map scrolls sideways')
	for (const [name, a] of boxes) {
		if (a.left < 0 || a.right > innerWidth) faults.push(name + ' is outside the window')
		const text = new Range()
		text.selectNodeContents(document.querySelector('[data-box="' + name + '"] strong'))
		const shown = text.getBoundingClientRect()
		if (shown.right > a.right || text.getClientRects().length > 1 || shown.height < 13) faults.push(name + ' is cut or tiny')
		for (const [other, b] of boxes) {
			if (name < other && a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom) faults.push(name + ' overlaps ' + other)
		}
	}
	const isIn = (p, b, slack) => p.x > b.left - slack && p.x < b.right + slack && p.y > b.top - slack && p.y < b.bottom + slack
	for (const line of document.querySelectorAll('[data-arrow]')) {
		const [, from, to] = line.dataset.arrow.split(' ')
		const [length, toWindow] = [line.getTotalLength(), line.getScreenCTM()]
		const at = distance => line.getPointAtLength(distance).matrixTransform(toWindow)
		const hasStart = line.matches('.stub') || isIn(at(0), boxes.get(from), 2)
		if (!hasStart || !isIn(at(length), boxes.get(to), 2)) faults.push(line.dataset.arrow + ' misses its boxes')
		for (let distance = 0; distance < length; distance += 20) {
			const point = at(distance)
			for (const [name, box] of boxes) if (isIn(point, box, -2)) faults.push(line.dataset.arrow + ' crosses ' + name)
		}
	}
	return [...new Set(faults)]
})()`

const (
	listArrowsJS = `[...document.querySelectorAll('[data-arrow]')].map(line => line.dataset.arrow)`
	listPlacesJS = `[...document.querySelectorAll('[data-box]')].map(box => box.offsetLeft + ',' + box.offsetTop)`
)

// TestMapFitsALaptop checks the map of real programs before they have had any traffic, and that traffic then moves no box.
func TestMapFitsALaptop(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		size            int
		isSplit, isDeep bool
	}{{size: 30}, {size: 4, isDeep: true}, {size: 10, isDeep: true}, {size: 10, isSplit: true, isDeep: true}} {
		t.Run(fmt.Sprintf("%d modules, split %t", c.size, c.isSplit), func(t *testing.T) {
			if c.isDeep {
				testenv.Deep(t)
			}
			t.Parallel()
			names, arrows := teamGraph(c.size)
			modulesPerNode := []string{"all"}
			if c.isSplit {
				modulesPerNode = names
			}
			n := startTeamProgram(t, c.size, modulesPerNode)
			b := openOnLaptop(t, n.admin)
			b.awaitText(".verdict", "All is well.")

			require.ElementsMatch(t, append(names, "Clients"), evalJS[[]string](b, "[...document.querySelectorAll('.box strong')].map(s => s.innerText)"))
			require.ElementsMatch(t, arrows, evalJS[[]string](b, listArrowsJS))
			require.Empty(t, evalJS[[]string](b, layoutFaultsJS))
			require.Less(t, evalJS[float64](b, "document.querySelector('.diagram').getBoundingClientRect().bottom"), 768.0)
			require.Equal(t, c.isSplit, evalJS[bool](b, "document.querySelector('.diagram .pipe') !== null"))
			b.awaitText("[data-box=ticket] .chip", map[bool]string{false: "on n1", true: "on n3"}[c.isSplit])

			places := evalJS[[]string](b, listPlacesJS)
			require.Eventually(t, func() bool {
				n.post(t, "/ticket/", "", "")
				return evalJS[bool](b, `document.querySelector('[data-arrow="call ticket attachment"]:not(.zero)') !== null`)
			}, pageTimeout, pollInterval)
			require.Equal(t, places, evalJS[[]string](b, listPlacesJS))
			b.saveScreenshot(fmt.Sprintf("team-%d-%d", c.size, len(modulesPerNode)))

			b.tabTo("attachment")
			b.awaitText("[data-box=attachment].highlighted", "attachment")
			unrelated := func(arrow string) bool { return !strings.Contains(arrow, "attachment") }
			near := slices.DeleteFunc(arrows, unrelated)
			require.ElementsMatch(t, near, evalJS[[]string](b, "[...document.querySelectorAll('.near > .line')].map(line => line.dataset.arrow)"))
			require.Equal(t, len(near), evalJS[int](b, "document.querySelectorAll('.box.near').length"))
			require.Empty(t, b.takeErrors())
		})
	}
}

// TestMapOfReplicas has 30 modules on each of five nodes with long names, of which one is lost.
func TestMapOfReplicas(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	names, arrows := teamGraph(30)
	p := clusterMap{Modules: names, Edges: []mapEdge{{Kind: "http", To: "desk-7d9f8c6b5-x2x9k0/gateway"}}}
	for _, arrow := range arrows[1:] {
		parts := strings.Fields(arrow)
		p.Dependencies = append(p.Dependencies, object{"kind": parts[0], "from": parts[1], "to": parts[2]})
	}
	for i, state := range []string{"ready", "ready", "ready", "ready", "lost"} {
		row := mapRow{ID: fmt.Sprint("desk-7d9f8c6b5-x2x9k", i), Nodes: 1, State: state}
		for _, name := range names {
			row.Modules = append(row.Modules, mapModule{Name: name, State: state})
		}
		p.Rows = append(p.Rows, row)
	}
	b := openOnLaptop(t, startFakeAdmin(t, p, nil).URL)
	b.saveScreenshot("team-replicas")
	require.Empty(t, evalJS[[]string](b, layoutFaultsJS))
	b.awaitText("[data-box=user] .chip.lost", "2x9k4 · lost")
	b.tabTo("on 4 nodes")
	evalJS[any](b, "document.activeElement.click()")
	b.awaitText("aside", "Also on desk-7d9f8c6b5-x2x9k1")
}

// TestMapTurnsForALongChain has more layers than fit side by side.
func TestMapTurnsForALongChain(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	p := clusterMap{Rows: []mapRow{}, Edges: []mapEdge{}}
	for i := range 15 {
		p.Modules = append(p.Modules, fmt.Sprint("stage", i))
		p.Dependencies = append(p.Dependencies, object{"kind": "call", "from": fmt.Sprint("stage", i), "to": fmt.Sprint("stage", i+1)})
	}
	p.Dependencies = append(p.Dependencies, object{"kind": "event", "from": "stage9", "to": "stage2"})
	b := openOnLaptop(t, startFakeAdmin(t, p, nil).URL)
	b.saveScreenshot("team-chain")
	require.Empty(t, evalJS[[]string](b, layoutFaultsJS))
}

// TestStuckWorkColoursItsModule parks an event, and lets a job and a step fail. The module ticket publishes the events, and stays unmarked.
func TestStuckWorkColoursItsModule(t *testing.T) {
	t.Parallel()
	faultFile := filepath.Join(t.TempDir(), "fault")
	require.NoError(t, os.WriteFile(faultFile, nil, 0o600))
	n := startTeamProgram(t, 10, []string{"all"}, "FAULT_FILE="+faultFile)
	n.post(t, "/ticket/", "", "")
	n.post(t, "/escalation/?key=first", "", "")
	b := openOnLaptop(t, n.admin)
	b.awaitText("[data-box=notification].troubled", "1 parked")
	b.awaitText("[data-box=search].troubled", "1 failing")
	b.awaitText("[data-box=escalation].troubled", "1 failing")
	require.Equal(t, 3, evalJS[int](b, "document.querySelectorAll('.box.troubled').length"))
	b.awaitTrue("() => !document.querySelector('main').textContent.includes('waiting')")
	b.saveScreenshot("team-stuck")

	for module, row := range map[string]string{"notification": "notification.jobs parked", "search": "search.jobs failing", "escalation": "escalation.watch failing"} {
		b.awaitText("[data-box="+module+"]", "1 ")
		evalJS[any](b, fmt.Sprintf("document.querySelector('[data-box=%s] .badge').click()", module))
		b.awaitText("main tr", row)
		b.saveScreenshot("team-stuck-" + module)
		evalJS[any](b, "location.hash = '#/'")
	}

	require.NoError(t, os.Remove(faultFile))
	n.RunCommand("events", "retry", "--subscriber", "notification.jobs")
	n.RunCommand("events", "retry", "--subscriber", "search.jobs")
	n.RunCommand("flows", "resume", "escalation.watch", "first")
	b.awaitText("[data-box=search]", "search")
	b.awaitAbsent(".box.troubled, .badge")
	require.Empty(t, b.takeErrors())
}
