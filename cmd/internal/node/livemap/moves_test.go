package livemap

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

func TestMoves(t *testing.T) {
	t.Parallel()
	reports := func(node, state string, m admin.Move) beat {
		m.ID, m.Module, m.From, m.To = "7", "order", "z", "b"
		return counted(on(node, state), admin.NodeCounters{}, admin.NodeCounters{Moves: []admin.Move{m}})
	}
	copying, advice := admin.Move{Step: admin.MoveCopying, CopiedBytes: 1 << 20, RemainingBytes: 3 << 20}, Advice{Program: "shop"}

	moves := movesOf([]beat{reports("b", "ready", admin.Move{Step: admin.MoveCopying}), reports("z", "ready", copying)})
	require.Equal(t, []string{"order is moving from node z to node b: copied 1 MiB of 4 MiB (25%)"}, underWay(moves), "the source knows more")
	require.Empty(t, moveTroubles(moves, advice))

	waiting := admin.Move{Step: admin.MoveCopyComplete, Error: "node z does not answer", Hint: "holon move order --to b --force"}
	moves = movesOf([]beat{reports("b", "ready", waiting), reports("z", admin.StateUnresponsive, copying)})
	require.Empty(t, underWay(moves))
	troubles := append(moveTroubles(moves, advice), admin.ClusterProblem{Text: "order runs nowhere", Command: "shop run -m order"})
	AdviseMoving(troubles, moves, advice)
	require.Equal(t, []admin.ClusterProblem{
		{Text: "the move of order from node z to node b has not finished: node z does not answer → shop move order --to b --force"},
		{Text: "order runs nowhere", Command: "shop move order --to b"},
	}, troubles)
}
