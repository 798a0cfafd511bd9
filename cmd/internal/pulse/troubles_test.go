package pulse

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/modules"
)

func TestTroubles(t *testing.T) {
	t.Parallel()
	all := []modules.Module{{Name: "gateway", Needs: []string{"user"}}, {Name: "order", Needs: []string{"user"}}, {Name: "user"}}
	since := time.Date(2026, 12, 17, 17, 48, 3, 0, time.UTC)
	lost := on("b", "lost", "order")
	lost.since = since
	silent := on("b", "silent", "order")
	silent.since = since
	failing := on("b", "ready", "order")
	failing.modules[0].State = "failing"
	orderNowhere := admin.PulseTrouble{Text: "order runs nowhere", Since: since, Command: "holon run -m order"}
	for name, row := range map[string]struct {
		nodes []beat
		lines []admin.PulseLine
		want  []admin.PulseTrouble
	}{
		"all is well":               {nodes: []beat{on("a", "ready", "gateway", "order", "user")}},
		"nobody misses order":       {nodes: []beat{on("a", "ready", "gateway", "user")}},
		"order was lost":            {nodes: []beat{on("a", "ready", "gateway", "user"), lost}, want: []admin.PulseTrouble{orderNowhere}},
		"and runs elsewhere":        {nodes: []beat{on("a", "ready", "gateway", "user", "order"), lost}},
		"and is starting elsewhere": {nodes: []beat{on("a", "ready", "gateway", "user"), on("c", "starting", "order"), lost}},
		"the gateway needs user":    {nodes: []beat{on("a", "ready", "gateway")}, want: []admin.PulseTrouble{{Text: "user runs nowhere", Command: "holon run -m user"}}},
		"calls wait for order": {
			nodes: []beat{on("a", "ready", "gateway", "user")}, lines: []admin.PulseLine{{Kind: "call", To: "/order", Waiting: 2}},
			want: []admin.PulseTrouble{{Text: "order runs nowhere", Command: "holon run -m order"}},
		},
		"a node is silent": {
			nodes: []beat{on("a", "ready", "gateway", "user"), silent},
			want:  []admin.PulseTrouble{{Text: "node b does not answer", Since: since, Command: "holon members"}},
		},
		"a module fails": {
			nodes: []beat{on("a", "ready", "gateway", "user"), failing},
			want:  []admin.PulseTrouble{{Text: "order is failing on node b", Command: "holon describe --cluster"}},
		},
		"events are parked": {
			nodes: []beat{on("a", "ready", "gateway", "user", "order")},
			lines: []admin.PulseLine{{Kind: "event", To: "a/user", Subscriber: "user.orders", Parked: 2}},
			want:  []admin.PulseTrouble{{Text: "2 events are parked for user.orders", Command: "holon events ls --state parked --subscriber user.orders"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := troublesOf(all, row.nodes, row.lines, Advice{Program: "holon", Start: func(module string) string { return "holon run -m " + module }})
			require.Equal(t, row.want, got)
		})
	}
}
