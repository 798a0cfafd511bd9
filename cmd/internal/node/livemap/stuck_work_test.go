package livemap

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/modules/runtime/work/failingwork"
)

// TestStuckWork has two replicas of order and a node of user, which both publish to mail.
func TestStuckWork(t *testing.T) {
	t.Parallel()
	order := admin.NodeCounters{
		Events:     []admin.EventCount{{Module: "order", Subscriber: "mail.jobs", Open: 5, Failing: 3, Parked: 2}},
		ParkedRuns: map[string]int{"order": 1}, FailingRuns: map[string]int{"order": 4}, FailedSchedules: []admin.FailedSchedule{{Name: "order.expire"}},
		FailingWork: []failingwork.Work{
			{Kind: failingwork.RetriedEvents, Module: "order", Name: "mail.jobs", Count: 3},
			{Kind: failingwork.Runs, Module: "order", Name: "order.checkout", Count: 4, Reason: "no bank"},
			{Kind: failingwork.UndoneRuns, Module: "order", Name: "order.checkout", Count: 1},
			{Kind: failingwork.PostponedEvents, Module: "order", Name: "nowhere.jobs", Count: 1},
		},
	}
	delivering := order
	delivering.FailingWork = []failingwork.Work{{Kind: failingwork.RetriedEvents, Module: "order", Name: "mail.jobs", Count: 3, Reason: "no stamp"}}
	user := admin.NodeCounters{Events: []admin.EventCount{
		{Module: "user", Subscriber: "mail.jobs", Open: 1, Parked: 2}, {Module: "user", Subscriber: "order.customers", Open: 9},
	}, FailingWork: []failingwork.Work{{Kind: failingwork.PostponedEvents, Module: "user", Name: "order.customers", Count: 9, Reason: "disk full"}}}
	nodes := []nodeSample{
		withCounters(sampleWith("a", "ready", "order"), order, order), withCounters(sampleWith("b", "ready", "order"), delivering, delivering),
		withCounters(sampleWith("c", "ready", "mail", "user"), user, user),
	}
	_, rows := layoutRows(nodes)

	work := findStuckWork(nodes, buildEdges(nodes, rows, time.Now()), mergeFailingWork(nodes))
	require.Equal(t, map[string]admin.StuckWork{
		"mail":  {ParkedEvents: map[string]int{"mail.jobs": 4}, FailingEvents: map[string]int{"mail.jobs": 3}},
		"order": {ParkedRuns: 1, FailingRuns: 4, PostponedEvents: map[string]int{"order.customers": 9}, FailedSchedules: []string{"order.expire"}},
	}, work)
	require.Equal(t, []admin.ClusterProblem{
		{Text: "4 events are parked for mail.jobs", Command: "shop events ls --state parked --subscriber mail.jobs"},
		{Text: "order has 1 parked run", Command: "shop flows ls --status parked"},
	}, parkedProblems(work, CommandSuggester{Program: "shop"}))
	require.Equal(t, []admin.ClusterProblem{
		{Text: "3 events are failing for mail.jobs: no stamp", Command: "shop events ls --state retrying --subscriber mail.jobs"},
		{Text: "order.checkout has 4 failing runs: no bank", Command: "shop flows ls --status failing"},
		{Text: "9 events are postponed for order.customers: disk full", Command: "shop events ls --state waiting --subscriber order.customers"},
	}, failingProblems(mergeFailingWork(nodes), CommandSuggester{Program: "shop"}))
}
