package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// TestRunScheduleAndTimerByKeyboard runs a schedule and a timer of another node than the console's.
func TestRunScheduleAndTimerByKeyboard(t *testing.T) {
	t.Parallel()
	program := nodetest.Build(t, "cmd/systemtest/testdata/reminderprogram")
	program.Env = []string{"DISPLAY=", "WAYLAND_DISPLAY="}
	first := program.StartCluster(t, t.TempDir(), []string{"gateway", "reminder"})[0]
	b := newTab(t, 1280, false)
	b.open(consoleLoginURL(t, &node{Node: first, admin: "http://" + first.Admin}))
	b.awaitText("#notice", "You can change things from here now.")

	b.submitField("what", "/reminders/7")
	b.awaitText("main tr", "takes GET /reminders/7")
	b.tabTo("/reminders/")
	b.press(kb.Enter)
	b.awaitText(".answer", "goes to the handler for /reminders/{rest...} of module reminder, which runs on node n2.")
	b.awaitText("main tr", "/reminders/… reminder public")

	evalJS[any](b, "location.hash = '#/try?method=POST&path=/reminders/'")
	b.fillField("body", fmt.Sprintf(`{"text": "tea", "at": %q}`, time.Now().Add(time.Hour).Format(time.RFC3339)))
	b.clickButton("Send")
	b.awaitText("main", "Status 200")

	b.submitField("what", "sweep")
	b.awaitText("main tr", "reminder.sweep schedule")
	b.tabTo("reminder.sweep")
	b.press(kb.Enter)
	b.awaitText("main tr", "reminder.sweep reminder on n2 @every 876000h never")
	b.awaitText("main tr", "reminder.due tea n2")
	for _, action := range []struct{ command, done string }{
		{"schedules run reminder.sweep --node n2", "reminder.sweep has started."},
		{"events due --now --node n2 reminder.due tea", "reminder.due is published now."},
	} {
		b.tabTo("Run now")
		b.press(kb.Enter)
		b.awaitText("dialog", action.command)
		b.tabTo("Run now")
		b.press(kb.Enter)
		b.awaitText("dialog", action.done)
		b.press(kb.Escape)
		b.awaitAbsent("dialog")
	}
	b.awaitText("main tr", "done in")
	b.awaitText("main", "No timer is pending.")
	b.awaitAbsent("[name=tenant]")
	require.Empty(t, b.takeErrors())
}

// TestSchedulesOfSeveralNodes shows a module with two replicas, and a node that does not respond.
func TestSchedulesOfSeveralNodes(t *testing.T) {
	t.Parallel()
	responses := adminResponses()
	responses["/cluster"] = object{"asked": "a", "nodes": []object{
		{"node": "a", "status": statusResponse("a", "gateway", "")},
		{"node": "b", "status": statusResponse("b", "order", "")},
		{"node": "c", "fault": "no answer within 3s"},
		{"node": "d", "status": statusResponse("d", "order", "")},
	}}
	s := startFakeAdmin(t, threeNodeMap(), responses)
	b := newTab(t, 1280, false)
	b.open(s.URL + "/console/#/schedules")
	b.awaitText(".refusal", "Node c does not respond: no answer within 3s")
	b.awaitText("main tr", "order.report order on b and 1 more 0 3 * * * Europe/Berlin")
	b.awaitText("main tr", "failed: no such table")
	b.saveScreenshot("schedules-mixed")
	require.Equal(t, []int{2, 2}, evalJS[[]int](b, "[...document.querySelectorAll('main tbody')].map(rows => rows.childElementCount)"))
}
