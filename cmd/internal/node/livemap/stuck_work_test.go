package livemap

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

// TestStuckWork has two replicas of order and a node of user, which both publish to mail.
func TestStuckWork(t *testing.T) {
	t.Parallel()
	order := admin.NodeCounters{
		Events:     []admin.EventCount{{Module: "order", Subscriber: "mail.jobs", Open: 5, Failing: 3, Parked: 2}},
		ParkedRuns: map[string]int{"order": 1}, FailingRuns: map[string]int{"order": 4}, FailedSchedules: []admin.FailedSchedule{{Name: "order.expire"}},
	}
	user := admin.NodeCounters{Events: []admin.EventCount{
		{Module: "user", Subscriber: "mail.jobs", Open: 1, Parked: 2}, {Module: "user", Subscriber: "order.customers", Open: 9},
	}}
	nodes := []nodeSample{
		withCounters(sampleWith("a", "ready", "order"), order, order), withCounters(sampleWith("b", "ready", "order"), order, order),
		withCounters(sampleWith("c", "ready", "mail", "user"), user, user),
	}
	_, rows := layoutRows(nodes)

	work := findStuckWork(nodes, buildEdges(nodes, rows, time.Now()))
	require.Equal(t, map[string]admin.StuckWork{
		"mail":  {ParkedEvents: map[string]int{"mail.jobs": 4}, FailingEvents: map[string]int{"mail.jobs": 3}},
		"order": {ParkedRuns: 1, FailingRuns: 4, FailedSchedules: []string{"order.expire"}},
	}, work)
	require.Equal(t, []admin.ClusterProblem{
		{Text: "4 events are parked for mail.jobs", Command: "shop events ls --state parked --subscriber mail.jobs"},
		{Text: "3 events are failing for mail.jobs", Command: "shop events ls --state retrying --subscriber mail.jobs"},
		{Text: "order has 1 parked run", Command: "shop flows ls --status parked"},
		{Text: "order has 4 failing runs", Command: "shop flows ls --status failing"},
	}, workProblems(work, CommandSuggester{Program: "shop"}))
}
