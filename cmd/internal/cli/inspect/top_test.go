package inspect

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

func TestTopScreen(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 12, 17, 17, 48, 3, 0, time.UTC)
	p := admin.LiveMap{
		ServedBy: "edge", Cluster: "byyqdh7jmore",
		Problems: []admin.ClusterProblem{{Text: "order runs nowhere", Since: now.Add(-3 * time.Second), Command: "holon run -m order --name b --join 127.0.0.1:7946"}},
		Rows: []admin.LiveMapRow{
			{ID: "b", Nodes: 1, State: "lost", Since: now.Add(-3 * time.Second), Modules: []admin.LiveMapModule{{Name: "order", State: "lost", Home: true}}},
			{ID: "c", Nodes: 1, State: "ready", Modules: []admin.LiveMapModule{{Name: "user", State: "failing"}}},
			{ID: "gateway nodes", Nodes: 2, State: "ready", NoDataReason: "not permitted", Modules: []admin.LiveMapModule{{Name: "gateway", State: "ready"}}},
		},
		Edges: []admin.LiveMapEdge{
			{Kind: "http", To: "edge/gateway", PerSecond: 41, FailedPerSecond: 0.2},
			{Kind: "event", From: "c/user", To: "b/order", Subscriber: "order.customers", Place: "remote", Open: 52, Parked: 1},
			{Kind: "call", From: "edge/gateway", To: "b/order", Place: "remote", PerSecond: 0.2, FailedPerSecond: 0.2, MeanMS: 4000, Waiting: 12},
			{Kind: "call", From: "edge/gateway", To: "c/user", Place: "remote", PerSecond: 10, MeanMS: 2},
			{Kind: "call", From: "edge/gateway", To: "d/user", Place: "remote", PerSecond: 30, MeanMS: 4},
		},
	}
	head := `cluster byyqdh7j   3 nodes   41 requests/s   0.2 failed/s   17:48:03
! order runs nowhere (3s)   holon run -m order --name b --join 127.0.0.1:7946

`
	beside := head + `NODE              STATE                 MODULES          FROM → TO               PLACE   RATE   FAILED  MEAN   WAITING
b                 lost 3s               order            user ⇢ order.customers  remote  0      0       -      52 events, 1 parked
c                 ready                 user (failing)   gateway → order         remote  0.2/s  0.2/s   4s     12
gateway nodes ×2  ready, not permitted  gateway          gateway → user          remote  40/s   0       3.5ms  0`
	require.Equal(t, beside, strings.Join(renderTopScreen(p, now, 0), "\n"))
	require.Equal(t, beside, strings.Join(renderTopScreen(p, now, 132), "\n"))
	require.Equal(t, head+`NODE              STATE                 MODULES
b                 lost 3s               order
c                 ready                 user (failing)
gateway nodes ×2  ready, not permitted  gateway

FROM → TO               PLACE   RATE   FAILED  MEAN   WAITING
user ⇢ order.customers  remote  0      0       -      52 events, 1 parked
gateway → order         remote  0.2/s  0.2/s   4s     12
gateway → user          remote  40/s   0       3.5ms  0`, strings.Join(renderTopScreen(p, now, 80), "\n"))

	require.Equal(t, []string{"! order runs nowhere (3s)   holon run -m order", "  --name b --join 127.0.0.1:7946"}, renderTopScreen(p, now, 50)[1:3])
	p.Edges[0].PerSecond = 21_500.3
	require.Contains(t, renderTopScreen(p, now, 0)[0], " 21500 requests/s")
	require.Equal(t, "cluster -   17:48:03", renderTopScreen(admin.LiveMap{}, now, 0)[0], "no figures while no node answers")

	alone := admin.LiveMap{Cluster: "", Rows: []admin.LiveMapRow{{ID: "a", Nodes: 1, State: "ready"}}}
	require.Equal(t, "cluster -   1 node   0 requests/s   0 failed/s   17:48:03\n\nNODE  STATE  MODULES\na     ready  -", strings.Join(renderTopScreen(alone, now, 80), "\n"))
}

func TestTopShowsTheNewestIncidents(t *testing.T) {
	t.Parallel()
	now := time.Now()
	incidents := []admin.Incident{{At: now.Add(-14 * time.Second), Text: "schedule order.sweep failed on node b: the warehouse did not answer within 30 seconds"}}
	for range maxIncidentsShown {
		incidents = append(incidents, admin.Incident{At: now.Add(-62 * time.Minute), Text: "node b was lost"})
	}
	require.Equal(t, `
RECENT INCIDENTS
14s ago       schedule order.sweep failed on node b: the warehouse did not
              answer within 30 seconds`+strings.Repeat("\n1h2m0s ago    node b was lost", maxIncidentsShown-1),
		strings.Join(renderTopScreen(admin.LiveMap{Incidents: incidents}, now, 80)[3:], "\n"))
}

func TestQEndsTop(t *testing.T) {
	t.Parallel()
	keyboard, keys, err := os.Pipe()
	require.NoError(t, err)
	defer keyboard.Close()
	defer keys.Close()
	ctx, quit := context.WithTimeout(t.Context(), time.Minute)
	defer quit()
	stop, err := quitOnKey(ctx, keyboard, quit)
	require.NoError(t, err)
	defer stop()
	_, err = keys.WriteString("xq")
	require.NoError(t, err)
	<-ctx.Done()
	require.ErrorIs(t, ctx.Err(), context.Canceled)
}
