package admin

import (
	"fmt"
	"slices"

	"holon/cmd/internal/terminal"
)

// Progress says in a phrase what the move is doing.
func (m Move) Progress() string {
	switch all := m.CopiedBytes + m.RemainingBytes; {
	case m.Step == MoveCopying && all > 0:
		return fmt.Sprintf("copied %s of %s (%d%%)", terminal.FormatBytes(m.CopiedBytes), terminal.FormatBytes(all), 100*m.CopiedBytes/all)
	case m.Step == MoveExpected, m.Step == MoveCopying:
		return "beginning"
	case m.Step == MoveHolding:
		return "holding calls for the last changes"
	case m.Step == MoveCopyComplete:
		return "node " + m.To + " waits for the hand-over"
	case m.Step == MoveHandedOver, m.Step == MoveStarting:
		return "handed over, node " + m.To + " is to start it"
	default:
		return string(m.Step)
	}
}

// Describe says what moves where and how far it is, or what keeps it from going on.
func (m Move) Describe() string {
	if m.Error != "" {
		return fmt.Sprintf("the move of %s from node %s to node %s has not finished: %s", m.Module, m.From, m.To, m.Error)
	}
	return fmt.Sprintf("%s is moving from node %s to node %s: %s", m.Module, m.From, m.To, m.Progress())
}

// DescribeWithHint is the Sentence, followed by how to go on if the move needs help.
func (m Move) DescribeWithHint() string {
	if m.Hint == "" {
		return m.Describe()
	}
	return m.Describe() + " → " + m.Hint
}

// MovedModule is a module that a node runs or lacks because of a move, whatever its flags say. To is set for one that it lacks.
type MovedModule struct {
	Module string `json:"module"`
	From   string `json:"from,omitempty"`
	To     string `json:"to,omitempty"`
}

// Describe says so, for the node that reports it.
func (m MovedModule) Describe() string {
	if m.To != "" {
		return fmt.Sprintf("%s was moved to node %s, and does not start here", m.Module, m.To)
	}
	if m.From == "" {
		return m.Module + " runs here because of a move, and starts here without -m"
	}
	return fmt.Sprintf("%s was moved here from node %s, and starts here without -m", m.Module, m.From)
}

// MergeOpenMoves adds the moves that a node reports to those of other nodes, without the ones that have ended. Where both sides report a move,
// the source's report counts, unless only the target's has an error.
func MergeOpenMoves(all []Move, node string, reported []Move) []Move {
	for _, m := range reported {
		i := slices.IndexFunc(all, func(o Move) bool { return o.ID == m.ID })
		switch {
		case m.Step.Ended():
		case i < 0:
			all = append(all, m)
		case m.Error != "" && all[i].Error == "", node == m.From && (m.Error != "" || all[i].Error == ""):
			all[i] = m
		}
	}
	return all
}

// MergeOpenMoves returns the moves of all nodes that have not ended.
func (l ClusterStatus) OpenMoves() (all []Move) {
	for _, n := range l.Nodes {
		if n.Status != nil {
			all = MergeOpenMoves(all, n.Node, n.Status.Moves)
		}
	}
	return all
}
