package livemap

import (
	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
)

// movesOf returns the moves that the nodes report and that have not ended. What a silent node said last may be out of date.
func movesOf(nodes []beat) (all []admin.Move) {
	for _, n := range nodes {
		if n.now != nil && badness(n.state) < badness(admin.StateUnresponsive) {
			all = admin.MergeOpenMoves(all, n.name, n.now.Moves)
		}
	}
	return all
}

// underWay returns a sentence for each move that goes on.
func underWay(moves []admin.Move) (out []string) {
	for _, m := range moves {
		if m.Error == "" {
			out = append(out, m.Describe())
		}
	}
	return out
}

// moveTroubles are the moves that cannot go on.
func moveTroubles(moves []admin.Move, a Advice) (out []admin.ClusterProblem) {
	for _, m := range moves {
		if m.Error != "" {
			out = append(out, admin.ClusterProblem{Text: terminal.ReplaceProgramName(m.DescribeWithHint(), a.Program)})
		}
	}
	return out
}

// AdviseMoving changes the command for a module that runs nowhere in the middle of a move: starting it by hand would not help.
func AdviseMoving(troubles []admin.ClusterProblem, moves []admin.Move, a Advice) {
	for _, m := range moves {
		for i, t := range troubles {
			if t.Text == m.Module+runsNowhere {
				troubles[i].Command = a.Program + " move " + m.Module + " --to " + terminal.ShellQuote(m.To)
			}
		}
	}
}
