package admin

import (
	"fmt"
	"slices"
	"time"

	"holon/cmd/internal/terminal"
)

// The paths that a command uses for a move. The command posts a MoveRequest to any node. That node finds the source, prepares the
// target, and makes the source begin. The command then polls /nodes/SOURCE + MovesPath until the move has ended.
const (
	// MovePath takes a MoveRequest and returns a MovePlan. If the move is refused, the error has a hint.
	MovePath = "/move"
	// MovesPath returns a node's []Move, newest first. It lists all unfinished moves, and the last move of each module since the node
	// started.
	MovesPath = "/moves"
	// MoveCancelPath takes a MoveCancelRequest at the source, and returns the Move once it has ended or is past the hand-over.
	MoveCancelPath = "/move/cancel"
)

// MoveRequest requests the move of a module to another node. Repeating the request while the move runs returns the same move's plan.
type MoveRequest struct {
	Module string `json:"module"`
	To     string `json:"to"`
	// From is needed only if several nodes run the module.
	From string `json:"from,omitempty"`
	// DryRun checks both nodes and changes nothing.
	DryRun bool `json:"dry_run,omitempty"`
	// Force starts the module from a complete copy on the node To, as a new store. It is refused while a node serves the module.
	Force bool `json:"force,omitempty"`
}

// MoveCancelRequest cancels a move. That is possible only before the hand-over has begun.
type MoveCancelRequest struct {
	ID string `json:"id"`
}

// MoveKind says what happens to a module's data.
type MoveKind string

// The kinds of a move. The last three have no progress to poll, because the reply to the MoveRequest comes only when the module runs.
const (
	MoveCopy    MoveKind = "copy"     // the SQLite file is copied to another data dir
	MoveLock    MoveKind = "lock"     // both nodes share a data dir, so only the file's lock is transferred
	MoveNoFiles MoveKind = "no-files" // the module's data is on PostgreSQL, or it has no data
	MoveStart   MoveKind = "start"    // no node runs the module, and it has no files, so the target just starts it
	MoveForce   MoveKind = "force"    // the target starts the module from a copy that it already has
	MoveNothing MoveKind = "nothing"  // the module already runs on the target
)

// MovePlan describes what a move will do.
type MovePlan struct {
	// ID identifies the move. It is empty for a dry run, and for the kinds that have no progress to poll.
	ID     string   `json:"id,omitempty"`
	Module string   `json:"module"`
	From   string   `json:"from,omitempty"`
	To     string   `json:"to"`
	Kind   MoveKind `json:"kind"`
	// Engine is "file" for SQLite, "none" for a module without data, or the address of the PostgreSQL server.
	Engine string `json:"engine"`
	// Bytes is the size of the SQLite file. FreeBytes is the free space on the target's disk beyond data.min_free.
	Bytes     int64 `json:"bytes"`
	FreeBytes int64 `json:"room_bytes"`
	// PauseMS is how long calls are expected to wait during the hand-over. PauseBasis is a phrase that explains the estimate.
	PauseMS    float64 `json:"expected_pause_ms"`
	PauseBasis string  `json:"expected_pause_basis"`
	// Warnings has whole sentences: about settings that differ, migrations that will run during the pause, and data that Force may
	// lose.
	Warnings []string `json:"warnings,omitempty"`
	// Running is true if the move was already running when the request arrived.
	Running bool `json:"running,omitempty"`
}

// MoveStep is the stage that a move has reached.
type MoveStep string

// The steps of a move, in order. A move may go back from MoveHolding to MoveCopying.
const (
	MoveExpected     MoveStep = "expected"  // the target waits for the source to begin
	MoveCopying      MoveStep = "copying"   // the source copies the file while the module still serves
	MoveHolding      MoveStep = "holding"   // the source holds calls, stops the module and sends the last pages
	MoveCopyComplete MoveStep = "whole"     // the target has all data, and waits for the hand-over
	MoveHandedOver   MoveStep = "given"     // the source has handed over, and waits for the target to confirm
	MoveStarting     MoveStep = "starting"  // the target owns the module, and is starting it
	MoveDone         MoveStep = "done"      // the module serves on the target
	MoveCancelled    MoveStep = "cancelled" // nothing has changed
	MoveFailed       MoveStep = "failed"    // Move.Error has the reason, and Move.Home the module's node
)

// Ended reports whether the step is final.
func (s MoveStep) Ended() bool { return s == MoveDone || s == MoveCancelled || s == MoveFailed }

// Move is the state of a move, as reported by its source or its target.
type Move struct {
	ID        string    `json:"id"`
	Module    string    `json:"module"`
	From      string    `json:"from"`
	To        string    `json:"to"`
	Kind      MoveKind  `json:"kind"`
	Step      MoveStep  `json:"step"`
	StartedAt time.Time `json:"began"`
	// CopiedBytes is how much the target has received, and RemainingBytes how much is still to be sent. Pages that change are copied
	// again, so the sum may grow.
	CopiedBytes    int64 `json:"copied_bytes"`
	RemainingBytes int64 `json:"left_bytes"`
	// PauseMS is the longest time that a call had to wait: from when calls were held until the module served again. TookMS is the
	// duration of the whole move.
	PauseMS float64 `json:"pause_ms,omitempty"`
	TookMS  float64 `json:"took_ms,omitempty"`
	// Home is the node that has the module after the move has ended.
	Home string `json:"home,omitempty"`
	// KeptFile is the path of the module's old file, which stays on the source.
	KeptFile string `json:"kept,omitempty"`
	// Error says why the move has failed or is stuck. Hint says what the operator can do.
	Error string `json:"error,omitempty"`
	Hint  string `json:"next,omitempty"`
}

// Progress returns a phrase that describes the current step.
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

// Describe returns a sentence with the module, both nodes, and the progress or the error.
func (m Move) Describe() string {
	if m.Error != "" {
		return fmt.Sprintf("the move of %s from node %s to node %s has not finished: %s", m.Module, m.From, m.To, m.Error)
	}
	return fmt.Sprintf("%s is moving from node %s to node %s: %s", m.Module, m.From, m.To, m.Progress())
}

// DescribeWithHint is [Move.Describe], followed by the hint if there is one.
func (m Move) DescribeWithHint() string {
	if m.Hint == "" {
		return m.Describe()
	}
	return m.Describe() + " → " + m.Hint
}

// MovedModule is a module that a node gained or lost through a move, which overrides the node's flags. To is set if the node lost the
// module.
type MovedModule struct {
	Module string `json:"module"`
	From   string `json:"from,omitempty"`
	To     string `json:"to,omitempty"`
}

// Describe returns a sentence about the module, in which "here" is the reporting node.
func (m MovedModule) Describe() string {
	if m.To != "" {
		return fmt.Sprintf("%s was moved to node %s, and does not start here", m.Module, m.To)
	}
	if m.From == "" {
		return m.Module + " runs here because of a move, and starts here without -m"
	}
	return fmt.Sprintf("%s was moved here from node %s, and starts here without -m", m.Module, m.From)
}

// MergeOpenMoves adds the unfinished moves that one node reported to all. If both nodes of a move report it, the source's report wins,
// unless only the target's report has an error.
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
