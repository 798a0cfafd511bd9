package node

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
)

func TestUnjoinedReplicasAreReportedWithoutFalseAlarms(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	var replicas map[string][]string
	view := &cluster.View{Nodes: []cluster.Node{{Name: "same", Boot: "member"}}, Stale: []cluster.Node{{Boot: "stale"}}}
	opened := contract.Topic[struct{}]{Name: "ticket.opened", Schema: 1}
	m := &unjoinedMonitor{
		modules:  []kernel.Module{{Name: "ticket"}, {Name: "search", Watches: []contract.AnyTopic{opened}}},
		replicas: func() map[string][]string { return replicas }, view: func() *cluster.View { return view },
		log: slog.New(slog.NewTextHandler(&log, nil)),
	}
	now := time.Now()
	runWith := func(duration time.Duration, module string, boots ...string) []admin.UnjoinedReplicas {
		replicas = map[string][]string{module: boots}
		m.check(now)
		now = now.Add(duration)
		m.check(now)
		return m.report()
	}

	require.Empty(t, runWith(time.Hour, "ticket", "member", "stale"))
	require.Empty(t, runWith(time.Hour, "mail", "stranger"), "nobody watches that module")
	for _, boot := range []string{"starting", "crashed", "starting"} { // as in a rolling update
		require.Empty(t, runWith(joinGrace-time.Second, "ticket", "member", boot))
	}
	require.Empty(t, log.String())

	want := []admin.UnjoinedReplicas{{Module: "ticket", Count: 1, Watchers: []string{"module search"}, Since: now}}
	require.Equal(t, want, runWith(joinGrace, "ticket", "member", "stranger"))
	require.Equal(t, want, runWith(time.Minute, "ticket", "member", "stranger"))
	require.Equal(t, 1, strings.Count(log.String(), "watchers miss events"))

	view.Nodes = append(view.Nodes, cluster.Node{Boot: "stranger"})
	require.Empty(t, runWith(0, "ticket", "member", "stranger"))
}
