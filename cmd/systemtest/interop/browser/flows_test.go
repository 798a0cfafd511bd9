package browser

import (
	"os"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// TestRepairFlowsByKeyboard finds and changes the runs of another node than the console's.
func TestRepairFlowsByKeyboard(t *testing.T) {
	t.Parallel()
	program, dir := nodetest.Build(t, "cmd/systemtest/testdata/reminderprogram"), t.TempDir()
	program.Env = []string{"DISPLAY=", "WAYLAND_DISPLAY="}
	first := program.StartCluster(t, dir, []string{"gateway", "trip"})[0]
	runCommand := func(args ...string) {
		out, err := program.Command(append(args, "--node", "n2", "--data-dir", dir)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	b := newTab(t, 1280, false)
	b.open(consoleLoginURL(t, &node{Node: first, admin: "http://" + first.Admin}))
	b.awaitText("#notice", "You can change things from here now.")
	evalJS[any](b, "location.hash = '#/flows'")
	b.awaitText("main", "No flow has a run.")
	b.saveScreenshot("flows-empty")

	runCommand("schedules", "run", "trip.start")
	evalJS[any](b, "location.hash = '#/'")
	b.awaitText(".verdict", "trip has 2 parked runs")
	b.saveScreenshot("flows-map")
	evalJS[any](b, `document.querySelector('.verdict a[href*=flows]').click()`)
	b.awaitText("main tr", "no-mail trip.book parked")
	require.Equal(t, 2, evalJS[int](b, "document.querySelectorAll('.runs > tbody').length"))

	// An open run keeps the focus and stays in the list, although it moves and no longer matches the filter.
	key := evalJS[string](b, "document.querySelector('.runs bdi').innerText")
	b.tabTo(key)
	b.press(kb.Enter)
	runCommand("flows", "drop", "trip.book", key)
	b.awaitText(".runs > tbody:last-of-type", key+" trip.book dropped")
	b.awaitText(".run-steps", "do pay done 1")
	require.Equal(t, key, evalJS[string](b, "document.activeElement.innerText"))

	evalJS[any](b, "location.hash = '#/flows'")
	b.awaitText("main tr", "no-refund trip.book undoing")
	b.clickButton("no-refund")
	b.awaitText(".run-steps", "undo pay failing 1")
	b.awaitText(".run-steps", "the bank does not answer")
	b.clickButton("smooth")
	b.awaitText(".run-steps", `input {"password":"***","trip":"smooth"}`)
	b.awaitText(".run-steps", `arguments "<b>12A</b>`)
	b.awaitText(".run-steps", "result too large to show")
	require.NotContains(t, evalJS[string](b, "document.body.innerText"), "hunter2")
	b.saveScreenshot("flows-all")
	axe, err := os.ReadFile("testdata/axe-core/axe.min.js")
	require.NoError(t, err)
	evalJS[any](b, string(axe)+"; 0")
	require.Empty(t, evalJS[[]string](b, accessibilityViolationsJS))

	for _, action := range []struct{ key, button, verb, done string }{
		{"asleep", "Cancel run", "cancel", "canceled"},
		{"declined", "Restart", "restart", "restarted"},
		{"bank-down", "Park", "park", "parked"},
		{"bank-down", "Resume", "resume", "resumed"},
		{map[string]string{"no-mail": "paid-twice", "paid-twice": "no-mail"}[key], "Drop", "drop", "dropped"},
	} {
		b.submitField("key", action.key)
		b.awaitText(".runs > tbody:only-of-type", action.key)
		b.tabTo(action.button)
		b.press(kb.Enter)
		b.awaitText("dialog", "flows "+action.verb+" --node n2 trip.book "+action.key)
		b.saveScreenshot("flows-" + action.verb)
		b.tabTo(action.button)
		b.press(kb.Enter)
		b.awaitText("dialog", "The run is "+action.done)
		b.press(kb.Escape)
		b.awaitAbsent("dialog")
	}
	evalJS[any](b, "location.hash = '#/flows?status=undone'")
	b.awaitText("main tr", "asleep trip.book undone")
	require.Empty(t, b.takeErrors())

	withoutToken := newTab(t, 1280, false, chromedp.WithNewBrowserContext()) // the tabs of one browser share the key
	withoutToken.open("http://" + first.Admin + "/console/#/flows?key=smooth")
	withoutToken.awaitText("main tr", "smooth trip.book done")
	withoutToken.clickButton("smooth")
	withoutToken.awaitText(".run-steps", "No input and results: open this page with")
}

func TestReplicasListARunOnce(t *testing.T) {
	t.Parallel()
	responses := adminResponses()
	responses["/members"] = object{"nodes": []object{{"node": "b"}, {"node": "replica"}, {"node": "silent"}}}
	run := responses["/nodes/b/flows"].(object)["items"].([]object)[0]
	run["key"] = "held"
	run["status"] = "waiting"
	run["problem"] = "it needs version 2: resume the run with --force"
	responses["/nodes/replica/flows"] = responses["/nodes/b/flows"]
	b := newTab(t, 1280, false)
	b.open(startFakeAdmin(t, threeNodeMap(), responses).URL + "/console/#/flows")
	b.awaitText(".refusal", "Node silent did not list its runs")
	b.awaitText("main", "Waits because it needs version 2")
	b.clickButton("held")
	b.awaitText("main", "flows resume --force --node replica order.checkout held")
	b.awaitText("main", "There are more runs.")
	require.Equal(t, 1, evalJS[int](b, "document.querySelectorAll('.runs > tbody').length"))
}
