package operate

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
)

func clusterWith(nodes map[string]string) (l admin.MemberList) {
	for name, modules := range nodes {
		n := admin.Member{Node: name, State: "ready"}
		for m := range strings.FieldsSeq(modules) {
			n.Modules = append(n.Modules, admin.MemberModule{Name: m, State: "ready"})
		}
		l.Nodes = append(l.Nodes, n)
	}
	l.ServedBy = "edge"
	return l
}

func TestMovePlan(t *testing.T) {
	t.Parallel()
	plan := admin.MovePlan{
		Module: "order", From: "a", To: "b", Kind: admin.MoveCopy, Bytes: 3 << 20, FreeBytes: 2 << 30, PauseMS: 40, PauseBasis: "two round trips",
		Warnings: []string{"A setting differs."},
	}
	crossings := func(nodes map[string]string) []trafficFlow {
		return flowsCrossingNetwork(testProgram.Modules, newNodesByModule(clusterWith(nodes)), plan)
	}
	r := moveReport{MovePlan: plan, Crossings: crossings(map[string]string{"a": "gateway order", "b": "user"})}
	addMeasuredRates(r.Crossings, []admin.LiveMapEdge{
		{Kind: admin.EdgeCall, From: "a/gateway", To: "a/order", PerSecond: 20},
		{Kind: admin.EdgeCall, From: "a/gateway", To: "b/user", PerSecond: 7},
		{Kind: admin.EdgeEvent, From: "a/order", To: "b/user", Subscriber: "user.orders", PerSecond: 9.5},
	})
	var out strings.Builder
	require.NoError(t, writeMovePlan(&out, r, "holon move order --to b", " --admin 127.0.0.1:1"))
	require.Equal(t, `order would move from node a to node b
  data   3 MiB, copied while order serves
  room   2 GiB on node b, beside data.min_free
  pause  about 40ms (two round trips)
  !! A setting differs.

FROM → TO                    KIND    RATE   AFTER THE MOVE
gateway → order              calls   20/s   crosses the network
order → user                 calls   -      no longer crosses the network
order ⇢ user.orders          events  9.5/s  no longer crosses the network
user ⇢ order.customers       events  -      no longer crosses the network
user ⇢ order.stored_replies  events  -      no longer crosses the network
forecast each route's time with: holon meter --apart order --rtt 1ms --admin 127.0.0.1:1

nothing has changed
  → holon move order --to b
`, out.String())

	require.Equal(t, []trafficFlow{{Kind: admin.EdgeCall, From: "gateway", To: "order", Before: true, After: true}},
		crossings(map[string]string{"a": "gateway order", "b": "gateway"}), "one of two gateways is always elsewhere, and user runs nowhere")
}

// TestMoveWatcher uses one fake node that forwards the move's state from the source a and the target b. A node without a step does not
// respond.
func TestMoveWatcher(t *testing.T) {
	t.Parallel()
	const forgotten = admin.MoveStep("forgotten")
	for name, c := range map[string]struct {
		a, b admin.Move
		// runs is the node that runs order.
		runs      string
		interrupt bool
		code      int
		says      []string
	}{
		"done": {
			a:    admin.Move{Step: admin.MoveDone, TookMS: 1500, PauseMS: 42, KeptFile: "/data/moved/order.db"},
			says: []string{"order runs on node b: 1 MiB moved in 1.5s, and calls waited 42ms at most", "/data/moved/order.db", "back: holon move order --to a"},
		},
		"cancelled": {a: admin.Move{Step: admin.MoveCancelled}, interrupt: true, code: 1, says: []string{"Nothing has changed: order stays on node a"}},
		"too late":  {a: admin.Move{Step: admin.MoveDone}, interrupt: true, says: []string{"too late to cancel", "order runs on node b"}},
		"the target is away after the hand-over": {
			a: admin.Move{Step: admin.MoveHandedOver, Error: "node b does not answer", Hint: "start node b"}, code: 1,
			says: []string{"node b does not answer. As node edge sees it, no node serves order\n  → start node b"},
		},
		"the source dies during the copy":   {b: admin.Move{Step: admin.MoveCopying}, code: 1, says: []string{"it has not handed order over", "start node a again"}},
		"the source dies at the hand-over":  {b: admin.Move{Step: admin.MoveCopyComplete}, code: 1, says: []string{"cannot tell", "holon move order --to b --force"}},
		"the source dies after it":          {b: admin.Move{Step: admin.MoveDone}, says: []string{"order runs on node b"}},
		"both are cut off":                  {runs: "a", code: 1, says: []string{"node b has reported nothing", "order runs on a"}},
		"the source restarts and keeps it":  {a: admin.Move{Step: forgotten}, runs: "a", code: 1, says: []string{"restarted before the hand-over. Nothing has changed"}},
		"both restart after the move's end": {a: admin.Move{Step: forgotten}, b: admin.Move{Step: forgotten}, runs: "b", says: []string{"order runs on node b"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			mux := http.NewServeMux()
			respond := func(path string, v any) {
				mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(v) })
			}
			respond("/livez", admin.LivenessReply{Node: "edge"})
			respond("/members", clusterWith(map[string]string{c.runs: cmdutil.TextIf(c.runs != "", "order")}))
			for node, m := range map[string]admin.Move{"a": c.a, "b": c.b} {
				m.ID, m.Module, m.From, m.To, m.Kind = cmdutil.TextIf(m.Step != forgotten, "7"), "order", "a", "b", admin.MoveCopy
				if m.Step != "" {
					respond("/nodes/"+node+admin.MovesPath, []admin.Move{m})
					respond("POST /nodes/"+node+admin.MoveCancelPath, m)
				}
			}
			server := httptest.NewServer(mux)
			defer server.Close()

			var out bytes.Buffer
			e := program.CommandEnvironment{Program: testProgram, Out: &out, Err: &out}
			command := newMoveCommand(e)
			command.SetOut(&out)
			command.SetContext(t.Context())
			require.NoError(t, command.ParseFlags([]string{"--config=none", "--data-dir=" + t.TempDir()}))
			nodes, err := cmdutil.NewClusterClient(command, e, &cmdutil.NodeFinder{AdminAddr: server.Listener.Addr().String()})
			require.NoError(t, err)
			w := newMoveWatcher(nodes, admin.MoveRequest{Module: "order", To: "b"}, admin.MovePlan{ID: "7", Module: "order", From: "a", To: "b", Kind: admin.MoveCopy, Bytes: 1 << 20}, "table")
			w.stallTimeout = 0
			interrupts := make(chan struct{})
			if c.interrupt {
				close(interrupts)
			}
			code := exit.OK
			if err := w.watch(interrupts); err != nil {
				var line string
				line, code = exit.MessageAndCode(err)
				out.WriteString(line)
			}
			require.Equal(t, c.code, code, out.String())
			for _, want := range c.says {
				require.Contains(t, out.String(), want)
			}
		})
	}
}
