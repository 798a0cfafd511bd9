package admin

import (
	"fmt"
	"slices"
	"time"

	"holon/cmd/internal/terminal"
)

// The paths of a move on the admin port. A command posts a MoveRequest to any node, which finds the source, has the target expect the module
// and has the source start. It then reads the progress at /nodes/SOURCE + MovesPath until the move has ended.
const (
	// MovePath takes a MoveRequest and returns the MovePlan. A refusal is a problem with a hint.
	MovePath = "/move"
	// MovesPath returns a node's []Move, newest first: those that have not ended, and the last one of each module since the node started.
	MovesPath = "/moves"
	// MoveCancelPath takes a MoveCancelRequest at the source, and returns the Move once it has ended or is past the hand-over.
	MoveCancelPath = "/move/cancel"
)

// MoveRequest asks for a module to move to another node. While that very move runs, the order returns its plan again.
type MoveRequest struct {
	Module string `json:"module"`
	To     string `json:"to"`
	// From is needed only where several nodes run the module.
	From string `json:"from,omitempty"`
	// DryRun checks both nodes and changes nothing.
	DryRun bool `json:"dry_run,omitempty"`
	// Force starts the module from the whole copy that To has, as a new store. It is refused while a node serves the module.
	Force bool `json:"force,omitempty"`
}

// MoveCancelRequest gives a move up, if its hand-over has not begun.
type MoveCancelRequest struct {
	ID string `json:"id"`
}

// MoveKind says what happens to a module's data.
type MoveKind string

// The kinds of a move. After the last three there is nothing to watch: the answer to the order comes when the module runs.
const (
	MoveCopy    MoveKind = "copy"     // the file is copied to another data dir
	MoveLock    MoveKind = "lock"     // both nodes have one data dir, and only the lock changes hands
	MoveNoFiles MoveKind = "no-files" // the data is on a database server, or there is none
	MoveStart   MoveKind = "start"    // no node runs the module, and it has no files: the target starts it
	MoveForce   MoveKind = "force"    // the target starts from a copy that it has
	MoveNothing MoveKind = "nothing"  // the module runs on the target already
)

// MovePlan is what a move will do.
type MovePlan struct {
	// ID is that of the move to watch. It is empty for a dry run, and where there is nothing to watch.
	ID     string   `json:"id,omitempty"`
	Module string   `json:"module"`
	From   string   `json:"from,omitempty"`
	To     string   `json:"to"`
	Kind   MoveKind `json:"kind"`
	// Engine is "file", "none", or the address of the database server.
	Engine string `json:"engine"`
	// Bytes is the size of the file. Room is what the target's disk has free beside data.min_free.
	Bytes     int64 `json:"bytes"`
	FreeBytes int64 `json:"room_bytes"`
	// PauseMS is how long calls are expected to wait, and PauseBasis says in a phrase what the figure is made of.
	PauseMS    float64 `json:"expected_pause_ms"`
	PauseBasis string  `json:"expected_pause_basis"`
	// Warnings are whole sentences: settings that differ, migrations that run in the pause, what Force may lose.
	Warnings []string `json:"warnings,omitempty"`
	// Running says that this move was under way before the order came.
	Running bool `json:"running,omitempty"`
}

// MoveStep is how far a move is.
type MoveStep string

// The steps of a move, in their order. It may go back from MoveHolding to MoveCopying.
const (
	MoveExpected     MoveStep = "expected"  // target: it waits for the source
	MoveCopying      MoveStep = "copying"   // the module serves
	MoveHolding      MoveStep = "holding"   // source: calls wait, the module stops, the last pages are sent
	MoveCopyComplete MoveStep = "whole"     // target: it has all data, and waits to hear whether the source has given the module
	MoveHandedOver   MoveStep = "given"     // source: it has handed over, and waits for the target to confirm
	MoveStarting     MoveStep = "starting"  // target: it has taken the module, and starts it
	MoveDone         MoveStep = "done"      // the module serves on the target
	MoveCancelled    MoveStep = "cancelled" // nothing has changed
	MoveFailed       MoveStep = "failed"    // Error says why, and Home where the module is
)

// Ended reports whether no step follows.
func (s MoveStep) Ended() bool { return s == MoveDone || s == MoveCancelled || s == MoveFailed }

// Move is a move as its source or its target knows it.
type Move struct {
	ID        string    `json:"id"`
	Module    string    `json:"module"`
	From      string    `json:"from"`
	To        string    `json:"to"`
	Kind      MoveKind  `json:"kind"`
	Step      MoveStep  `json:"step"`
	StartedAt time.Time `json:"began"`
	// CopiedBytes is how many bytes the target has got, and Left how many wait. Pages that change are copied again, so the sum may grow.
	CopiedBytes    int64 `json:"copied_bytes"`
	RemainingBytes int64 `json:"left_bytes"`
	// PauseMS is how long calls had to wait at most, from the hold until the module served again. TookMS is the time of the whole move.
	PauseMS float64 `json:"pause_ms,omitempty"`
	TookMS  float64 `json:"took_ms,omitempty"`
	// Home is the node that has the module after the move has ended.
	Home string `json:"home,omitempty"`
	// KeptFile is the file that the source has kept of the module.
	KeptFile string `json:"kept,omitempty"`
	// Error is why the move has failed, or why it cannot go on just now. Next says how to go on.
	Error string `json:"error,omitempty"`
	Hint  string `json:"next,omitempty"`
}

// Progress says in a phrase what the move is doing.
func (m Move) Progress() string {
	switch total := m.CopiedBytes + m.RemainingBytes; {
	case m.Step == MoveCopying && total > 0:
		return fmt.Sprintf("copied %s of %s (%d%%)", terminal.FormatBytes(m.CopiedBytes), terminal.FormatBytes(total), 100*m.CopiedBytes/total)
	case m.Step == MoveExpected, m.Step == MoveCopying:
		return "beginning"
	case m.Step == MoveHolding:
		return "holding calls for the last changes"
	case m.Step == MoveCopyComplete:
		return "node " + m.To + " waits for the hand-over"
	case m.Step == MoveHandedOver, m.Step == MoveStarting:
		return "handed over, node " + m.To + " is starting the module"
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
