package livemap

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/modules/runtime/kernel"
)

func TestProblems(t *testing.T) {
	t.Parallel()
	all := []kernel.Module{{Name: "gateway", Needs: []string{"user"}}, {Name: "order", Needs: []string{"user"}}, {Name: "user"}}
	since := time.Date(2026, 12, 17, 17, 48, 3, 0, time.UTC)
	lost := sampleWith("b", "lost", "order")
	lost.since = since
	silent := sampleWith("b", "silent", "order")
	silent.since = since
	failing := sampleWith("b", "ready", "order")
	failing.modules[0].State = "failing"
	orderNowhere := admin.ClusterProblem{Text: "order runs nowhere", Since: since, Command: "holon run -m order"}
	for name, row := range map[string]struct {
		nodes []nodeSample
		lines []admin.LiveMapEdge
		want  []admin.ClusterProblem
	}{
		"all is well":               {nodes: []nodeSample{sampleWith("a", "ready", "gateway", "order", "user")}},
		"nobody misses order":       {nodes: []nodeSample{sampleWith("a", "ready", "gateway", "user")}},
		"order was lost":            {nodes: []nodeSample{sampleWith("a", "ready", "gateway", "user"), lost}, want: []admin.ClusterProblem{orderNowhere}},
		"and runs elsewhere":        {nodes: []nodeSample{sampleWith("a", "ready", "gateway", "user", "order"), lost}},
		"and is starting elsewhere": {nodes: []nodeSample{sampleWith("a", "ready", "gateway", "user"), sampleWith("c", "starting", "order"), lost}},
		"the gateway needs user":    {nodes: []nodeSample{sampleWith("a", "ready", "gateway")}, want: []admin.ClusterProblem{{Text: "user runs nowhere", Command: "holon run -m user"}}},
		"calls wait for order": {
			nodes: []nodeSample{sampleWith("a", "ready", "gateway", "user")}, lines: []admin.LiveMapEdge{{Kind: "call", To: "/order", Waiting: 2}},
			want: []admin.ClusterProblem{{Text: "order runs nowhere", Command: "holon run -m order"}},
		},
		"a node is silent": {
			nodes: []nodeSample{sampleWith("a", "ready", "gateway", "user"), silent},
			want:  []admin.ClusterProblem{{Text: "node b does not answer", Since: since, Command: "holon members"}},
		},
		"a module fails": {
			nodes: []nodeSample{sampleWith("a", "ready", "gateway", "user"), failing},
			want:  []admin.ClusterProblem{{Text: "order is failing on node b", Command: "holon describe --cluster"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := findProblems(all, nil, row.nodes, row.lines, CommandSuggester{Program: "holon", Start: func(module string) string { return "holon run -m " + module }})
			require.Equal(t, row.want, got)
		})
	}
}

func TestModulesThatRunNowhere(t *testing.T) {
	t.Parallel()
	gateway, site, worker := kernel.Module{Name: "gateway"}, kernel.Module{Name: "site", HTTP: new(kernel.HTTP)}, kernel.Module{Name: "worker"}
	advice := CommandSuggester{Start: func(module string) string { return "run " + module }}
	all := []kernel.Module{gateway, site, worker}
	require.Equal(t, []admin.ClusterProblem{{Text: "gateway runs nowhere", Command: "run gateway"}}, missingModuleProblems(all, nil, []nodeSample{sampleWith("a", "ready", "site")}, nil, advice))
	require.Empty(t, missingModuleProblems(all, nil, []nodeSample{sampleWith("a", "ready", "worker")}, nil, advice), "nothing that runs has routes")
	require.Empty(t, missingModuleProblems(all[1:], nil, []nodeSample{sampleWith("a", "ready", "site")}, nil, advice), "the program has no gateway")

	var r moduleHistory
	began := time.Date(2026, 12, 17, 17, 48, 3, 0, time.UTC)
	for hour, running := range []string{"worker", "gateway", "gateway"} {
		r.update(&cluster.View{Nodes: []cluster.Node{{Modules: []cluster.ModuleState{{Name: running}}}}}, began.Add(time.Duration(hour)*time.Hour))
	}
	require.Equal(t, []admin.ClusterProblem{{Text: "worker runs nowhere", Since: began.Add(time.Hour), Command: "run worker"}},
		missingModuleProblems(all, r.missingSinceByModule(), []nodeSample{sampleWith("a", "ready", "gateway")}, nil, advice), "it ended while nobody looked")
	require.Empty(t, missingModuleProblems(all, r.missingSinceByModule(), []nodeSample{sampleWith("a", "ready", "gateway", "worker")}, nil, advice))
}

func TestMoves(t *testing.T) {
	t.Parallel()
	reports := func(node, state string, m admin.Move) nodeSample {
		m.ID, m.Module, m.From, m.To = "7", "order", "z", "b"
		return withCounters(sampleWith(node, state), admin.NodeCounters{}, admin.NodeCounters{Moves: []admin.Move{m}})
	}
	copying, advice := admin.Move{Step: admin.MoveCopying, CopiedBytes: 1 << 20, RemainingBytes: 3 << 20}, CommandSuggester{Program: "shop"}

	moves := unfinishedMoves([]nodeSample{reports("b", "ready", admin.Move{Step: admin.MoveCopying}), reports("z", "ready", copying)})
	require.Equal(t, []string{"order is moving from node z to node b: copied 1 MiB of 4 MiB (25%)"}, describeActiveMoves(moves), "the source knows more")
	require.Empty(t, moveProblems(moves, advice))

	waiting := admin.Move{Step: admin.MoveCopyComplete, Error: "node z does not answer", Hint: "holon move order --to b --force"}
	moves = unfinishedMoves([]nodeSample{reports("b", "ready", waiting), reports("z", admin.StateUnresponsive, copying)})
	require.Empty(t, describeActiveMoves(moves))
	problems := append(moveProblems(moves, advice), admin.ClusterProblem{Text: "order runs nowhere", Command: "shop run -m order"})
	SuggestMoveCommands(problems, moves, advice)
	require.Equal(t, []admin.ClusterProblem{
		{Text: "the move of order from node z to node b has not finished: node z does not answer → shop move order --to b --force"},
		{Text: "order runs nowhere", Command: "shop move order --to b"},
	}, problems)
}
