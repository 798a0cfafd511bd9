package data

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
	"holon/transport/runtime/delivery/reconcile"
)

func TestEventsOfNoNodeAreNotCalledAbsent(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	list := admin.EventList{Missing: []string{"node a: the storage of module order is not open"}}
	require.NoError(t, writeEvents(list, &out, time.Now(), "holon", ""))
	require.Equal(t, "no node could list its events\n\nsome events are missing from this list\n  !! "+list.Missing[0]+"\n", out.String())
}

// The output of events is not renamed as a whole, because it has users' data in it.
func TestAdviceForAnOutletUsesTheProgramsName(t *testing.T) {
	t.Parallel()
	outlets := []admin.OutletStatus{{Name: "warehouse", Module: "order", Backlog: 1}}
	require.Contains(t, formatBrokerSendWarnings(outlets, time.Now(), "shop"), "shop events drop")
}

// Every node of a module reports the backlog, but only one of them compares.
func TestListShowsAComparison(t *testing.T) {
	t.Parallel()
	now := time.Now()
	backlog := admin.BacklogStatus{Module: "order", Subscriber: "user.orders"}
	var list admin.EventList
	list.Add("a", admin.EventsReply{Backlog: []admin.BacklogStatus{backlog}})
	backlog.Comparison = &reconcile.Comparison{Since: now.Add(-7 * time.Second), Step: "step 1 of 2", Checked: 1500, Reached: now, Corrected: 2}
	list.Add("b", admin.EventsReply{Backlog: []admin.BacklogStatus{backlog}})
	var out strings.Builder
	require.NoError(t, writeEvents(list, &out, now, "holon", ""))
	require.Contains(t, out.String(), "comparing user.orders with the log of order for 7s, step 1 of 2: 1500 checked, up to "+terminal.Timestamp(now)+", 2 keys corrected\n")
}
