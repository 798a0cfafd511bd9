package admin

import (
	"fmt"
	"slices"
	"time"

	"holon/cmd/internal/terminal"
)

// The admin paths with which a command moves a module from a source node to a target node. The command posts a MoveRequest to any
// node. That node finds the source, prepares the target, and makes the source begin. The command then polls /nodes/SOURCE + MovesPath
// until the move has ended.
const (
	// MovePath starts moving a module to another node. It takes a MoveRequest and returns a MovePlan. If the move is refused, the
	// error has a hint.
	MovePath = "/move"
	// MovesPath lists the moves of modules to and from a node, as a []Move, newest first. The list has all unfinished moves. It also
	// has each module's last move since the node started.
	MovesPath = "/moves"
	// MoveCancelPath cancels the move of a module. Post a MoveCancelRequest to the source node. The reply is a Move. It is sent once
	// the move has ended, or once the target node owns the module.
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
	// Force starts the module from a complete copy of its database that the target node already has. The copy gets a new store ID, so
	// it counts as a different database. Force is refused while any node serves the module.
	Force  bool           `json:"force,omitempty"`
	Accept AcceptedLosses `json:"accept,omitempty"`
}

// AcceptedLosses names the losses in spite of which a module is to move. A refused move reports the names.
type AcceptedLosses []string

// Has reports whether the named loss is accepted. The name "all" accepts every loss.
func (a AcceptedLosses) Has(name string) bool {
	return slices.Contains(a, name) || slices.Contains(a, "all")
}

// MoveCancelRequest cancels the move of a module. That is possible only before the hand-over, at which the source node records that
// the target owns the module.
type MoveCancelRequest struct {
	ID string `json:"id"`
}

// MoveKind says what happens to a module's data when the module moves to another node.
type MoveKind string

// The ways to move a module to another node. With MoveStart, MoveForce and MoveNothing, the module already runs when the reply
// arrives. So these three have no progress to poll.
const (
	MoveCopy    MoveKind = "copy"     // the SQLite file is copied to another data dir
	MoveLock    MoveKind = "lock"     // both nodes share a data dir, so only the file's lock is transferred
	MoveNoFiles MoveKind = "no-files" // the module's data is on PostgreSQL, or it has no data
	MoveStart   MoveKind = "start"    // no node runs the module, and it has no files, so the target just starts it
	MoveForce   MoveKind = "force"    // the target starts the module from a copy that it already has
	MoveNothing MoveKind = "nothing"  // the module already runs on the target
)

// MovePlan describes how a module will be moved to another node.
type MovePlan struct {
	// ID identifies the move. It is empty for a dry run, and for a move that is already complete when the reply arrives.
	ID     string   `json:"id,omitempty"`
	Module string   `json:"module"`
	From   string   `json:"from,omitempty"`
	To     string   `json:"to"`
	Kind   MoveKind `json:"kind"`
	// Engine is "file" for SQLite, "none" for a module without data, or the address of the PostgreSQL server.
	Engine string `json:"engine"`
	// Bytes is the size of the SQLite file. FreeBytes is the free space on the target node's disk, minus the reserve that the setting
	// data.min_free keeps.
	Bytes     int64 `json:"bytes"`
	FreeBytes int64 `json:"room_bytes"`
	// PauseMS is how long calls are expected to wait while the module switches nodes. PauseBasis is a phrase that explains the
	// estimate.
	PauseMS    float64 `json:"expected_pause_ms"`
	PauseBasis string  `json:"expected_pause_basis"`
	// Warnings has a sentence for each risk of the move: accepted losses, migrations that will prolong the pause, and data that a
	// forced move may lose.
	Warnings []string `json:"warnings,omitempty"`
	// LossesChecked is true if the target node refuses losses that are not accepted. A node of holon 0.6 only lists them in Warnings.
	LossesChecked bool `json:"losses_checked,omitempty"`
	// Running is true if the move was already running when the request arrived.
	Running bool `json:"running,omitempty"`
}

// MoveStep says how far the move of a module to another node has progressed.
type MoveStep string

// The steps of moving a module to another node, in order. A move may go back from MoveHolding to MoveCopying.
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

// Ended reports whether the move is over: done, cancelled or failed.
func (s MoveStep) Ended() bool { return s == MoveDone || s == MoveCancelled || s == MoveFailed }

// Move is the progress of moving a module between two nodes, as reported by either node.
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
	// PauseMS is the longest time that a call had to wait while the module switched nodes. TookMS is the duration of the whole move.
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

// DescribeWithHint returns a sentence about the move's progress or error, followed by any hint for the operator.
func (m Move) DescribeWithHint() string {
	if m.Hint == "" {
		return m.Describe()
	}
	return m.Describe() + " → " + m.Hint
}

// MovedModule is a module that was moved to or from a node. The move overrides the node's -m flag, which lists the modules to run. The
// field To is set if the module was moved away.
type MovedModule struct {
	Module string `json:"module"`
	From   string `json:"from,omitempty"`
	To     string `json:"to,omitempty"`
}

// Describe returns a sentence that says where the module was moved. In that sentence, "here" means the reporting node.
func (m MovedModule) Describe() string {
	if m.To != "" {
		return fmt.Sprintf("%s was moved to node %s, and does not start here", m.Module, m.To)
	}
	if m.From == "" {
		return m.Module + " runs here because of a move, and starts here without -m"
	}
	return fmt.Sprintf("%s was moved here from node %s, and starts here without -m", m.Module, m.From)
}

// MergeUnfinishedMoves adds the unfinished module moves that one node has reported to a list, without duplicates. Both the source and
// the target node may report a move. The source's report is preferred, except when only the target reports an error.
func MergeUnfinishedMoves(all []Move, node string, reported []Move) []Move {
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
