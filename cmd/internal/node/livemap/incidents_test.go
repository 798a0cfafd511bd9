package livemap

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cmd/internal/admin"
)

// describeIncidents returns the texts of the incidents, oldest first. A failure begins with "!".
func describeIncidents(l *incidentLog, now time.Time) (texts []string) {
	for _, i := range l.recent(now) {
		if i.Failure {
			i.Text = "! " + i.Text
		}
		texts = append([]string{i.Text}, texts...)
	}
	return texts
}

func TestIncidentsFromGossip(t *testing.T) {
	t.Parallel()
	view := func(name, boot string, state cluster.State) []cluster.Node {
		return []cluster.Node{{Name: name, Boot: boot, State: state, Modules: []cluster.ModuleState{{Name: "node", State: cluster.Ready}, {Name: "order", State: cluster.Ready}}}}
	}
	first, second := view("b", "1", cluster.Ready), view("b", "2", cluster.Ready)
	for name, row := range map[string]struct {
		views [][]cluster.Node
		want  []string
	}{
		"a start that fails": {views: [][]cluster.Node{view("b", "1", cluster.Starting), nil, second}},
		"a second replica":   {views: [][]cluster.Node{first, append(view("a", "2", cluster.Ready), first...)}},
		"a crash": {
			[][]cluster.Node{first, nil, view("b", "2", cluster.Starting), second},
			[]string{"! node b was lost", "! node b is back after a crash; it was away for at least 10s"},
		},
		"a restart before gossip notices the crash": {[][]cluster.Node{first, second}, []string{"! node b was lost", "! node b is back after a crash"}},
		"a partition": {
			[][]cluster.Node{first, nil, first}, []string{"! node b was lost", "! node b is back after a loss of contact; it was away for at least 5s"},
		},
		"an orderly restart": {
			[][]cluster.Node{first, view("b", "1", cluster.Draining), nil, second},
			[]string{"node b stopped in order", "node b is back after an orderly stop; it was away for at least 5s"},
		},
		"a takeover": {[][]cluster.Node{first, nil, view("c", "2", cluster.Ready)}, []string{"! node b was lost", "order moved from node b to node c"}},
	} {
		var log incidentLog
		now := time.Now()
		for _, nodes := range row.views {
			now = now.Add(5 * time.Second)
			log.recordView(&cluster.View{Nodes: nodes}, now)
		}
		require.Equal(t, row.want, describeIncidents(&log, now), name)
	}
}

func TestIncidentsFromCounters(t *testing.T) {
	t.Parallel()
	var log incidentLog
	now := time.Now()
	poll := func(parkedBefore, parked int, failed ...admin.FailedSchedule) {
		events := func(n int) []admin.EventCount {
			return []admin.EventCount{{Module: "order", Subscriber: "user.orders", Parked: n}}
		}
		log.recordCounters(nodeSample{
			name: "b", earlierCounters: &admin.NodeCounters{Events: events(parkedBefore)}, counters: &admin.NodeCounters{Events: events(parked), FailedSchedules: failed},
		}, now)
	}
	poll(2, 2)
	poll(0, 2) // the publisher has restarted
	require.Empty(t, log.recent(now), "these events were parked at an unknown time")
	for i := range 3 {
		poll(2, 3, admin.FailedSchedule{Name: "order.sweep", At: now.Add(-time.Minute), Reason: strconv.Itoa(i)})
	}
	require.Equal(t, []string{"! schedule order.sweep failed on node b: 2", "! an event of order was parked for user.orders"}, describeIncidents(&log, now))

	for i := range maxIncidents {
		poll(0, 0, admin.FailedSchedule{Name: strconv.Itoa(i), At: now.Add(-time.Second)})
	}
	require.Len(t, log.recent(now), maxIncidents)
	require.Contains(t, log.recent(now)[0].Text, "parked", "the oldest entries give way")
	require.Empty(t, log.recent(now.Add(incidentRetention)))
}
