package moves

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"holon/modules/runtime/db/store"
)

// Kind is the way in which a module's data gets to the target node.
type Kind string

const (
	// KindCopy means that the SQLite file is copied to another data dir.
	KindCopy Kind = "copy"
	// KindLock means that both nodes share the data dir, so the file stays and only its lock passes to the target.
	KindLock Kind = "lock"
	// KindNoFiles means that the module has no storage, or has its data on PostgreSQL.
	KindNoFiles Kind = "no-files"
)

// State is how far a move has progressed on one node.
type State string

const (
	// StateCopyComplete means that the target node has all of the module's data, and waits for the source node to give the module up.
	StateCopyComplete State = "whole"
	// StateTakenOver means that the target node runs the module from now on.
	StateTakenOver State = "taken"
	// StateHandedOver means that the source node has given the module up, and no longer runs it.
	StateHandedOver State = "given"

	// stateHandingOver and stateForcing mean that a module's database file is about to be renamed. These states are on disk only
	// during that step, or after a crash.
	stateHandingOver State = "giving"
	stateForcing     State = "forcing"
)

// Node identifies the node that has recorded a module's move.
type Node struct {
	Name string `json:"name"`
	// Host and FlagModules let a node recognize its own moves when it restarts under another host name. FlagModules lists the modules
	// that the node is configured to run, by its -m flag or by a setting.
	Host        string   `json:"host,omitempty"`
	FlagModules []string `json:"flags,omitempty"`
}

// Record describes one move of a module between nodes, as one of the two nodes sees it. For each module, a node has at most one record
// in StateTakenOver or StateHandedOver. The node may also have a record in StateCopyComplete.
type Record struct {
	ID     string `json:"id"`
	Module string `json:"module"`
	From   string `json:"from,omitempty"`
	To     string `json:"to"`
	// StoreID identifies the database that moves. It is empty if the module has no SQLite file (KindNoFiles).
	StoreID string `json:"store_id,omitempty"`
	Kind    Kind   `json:"kind"`

	// The Journal sets the following fields.

	State State `json:"state"`
	// Confirmed is set on the source node once the target node has confirmed that it runs the module.
	Confirmed bool `json:"confirmed,omitempty"`
	// Forced is true if this node took the module without the consent of its previous node.
	Forced bool `json:"forced,omitempty"`
	// Refused is true if the module moved here, but the cluster now uses another database for it. The node then runs the module only
	// if the -m flag names it.
	Refused    bool      `json:"refused,omitempty"`
	RecordedAt time.Time `json:"at"`
	Node       Node      `json:"node"`
	// TakeOverIDs lists the IDs of the latest moves that brought the module to this node, including this move.
	TakeOverIDs []string `json:"took,omitempty"`
}

// maxTakeOverIDs limits how many earlier moves of a module a node remembers. With their IDs, the node can still confirm a move to a
// source node that was down for a long time.
const maxTakeOverIDs = 16

// IsUnfinished reports whether the node still needs a reply from the other node of the move.
func (r Record) IsUnfinished() bool {
	return r.State == StateCopyComplete || r.State == StateHandedOver && !r.Confirmed
}

// hasFinalState reports whether the move has reached its final state on this node: the module has either arrived or left.
func (r Record) hasFinalState() bool { return r.State == StateTakenOver || r.State == StateHandedOver }

// Records lists module moves, oldest first. A backup stores the list as JSON, and [Restore] puts it back.
type Records []Record

// FindByID returns the newest record of the move with this ID.
func (rs Records) FindByID(id string) (Record, bool) {
	return rs.findLast(func(r Record) bool { return r.ID == id })
}

// LastOfModule returns the record of a module's newest move.
func (rs Records) LastOfModule(module string) (Record, bool) {
	return rs.findLast(func(r Record) bool { return r.Module == module })
}

// Unfinished returns the records of moves that still need a reply from the other node.
func (rs Records) Unfinished() Records { return rs.filter(Record.IsUnfinished) }

// HasTakenOver reports whether the move with this ID brought its module here, even if the module has moved on since.
func (rs Records) HasTakenOver(moveID string) bool {
	return slices.ContainsFunc(rs, func(r Record) bool { return slices.Contains(r.TakeOverIDs, moveID) })
}

// FindMoveOut returns the move by which the module's database file has left the data dir, if there is one.
func (rs Records) FindMoveOut(module string) (Record, bool) {
	return rs.findLast(func(r Record) bool { return r.Module == module && r.State == StateHandedOver && r.Kind == KindCopy })
}

// HasMovedIn reports whether a module has moved to a node of the data dir, and is still there.
func (rs Records) HasMovedIn(module string) bool {
	return slices.ContainsFunc(rs, func(r Record) bool { return r.Module == module && r.State == StateTakenOver })
}

// InState returns the records that are in the given state.
func (rs Records) InState(state State) Records {
	return rs.filter(func(r Record) bool { return r.State == state })
}

// OfNode returns the records of one node.
func (rs Records) OfNode(node string) Records {
	return rs.filter(func(r Record) bool { return r.Node.Name == node })
}

func (rs Records) findLast(match func(Record) bool) (Record, bool) {
	for _, r := range slices.Backward(rs) {
		if match(r) {
			return r, true
		}
	}
	return Record{}, false
}

func (rs Records) filter(match func(Record) bool) (found Records) {
	for _, r := range rs {
		if match(r) {
			found = append(found, r)
		}
	}
	return found
}

func (rs Records) without(match func(Record) bool) Records {
	return rs.filter(func(r Record) bool { return !match(r) })
}

// withoutRecord returns a copy of the list without unwanted. Records are compared by ID, state and node.
func (rs Records) withoutRecord(unwanted Record) Records {
	return rs.without(func(r Record) bool {
		return r.ID == unwanted.ID && r.State == unwanted.State && r.Node.Name == unwanted.Node.Name
	})
}

// withMoveOutcome returns a copy of the list with the outcome of a move added. The new record replaces the same node's earlier records of
// the module.
//
// The records of other nodes in the data dir are adjusted, because only one of these nodes can have the module's file.
func (rs Records) withMoveOutcome(move Record, state State) (out Records) {
	move.State, move.TakeOverIDs = state, nil
	for _, r := range rs {
		switch own := r.Node.Name == move.Node.Name; {
		case r.Module != move.Module:
		case r.State == StateCopyComplete && move.Forced && (own || r.Kind != KindNoFiles):
			move.TakeOverIDs = append(move.TakeOverIDs, r.ID)
			continue
		case own:
			move.TakeOverIDs = append(move.TakeOverIDs, r.TakeOverIDs...)
			continue
		case r.State == StateHandedOver && r.Kind == KindCopy: // the data that this other node gave away is back in the data dir, or is on PostgreSQL
			r.Kind, r.To, r.Confirmed = KindLock, move.To, true
		case r.Kind == KindNoFiles || move.Kind == KindNoFiles:
		case r.State == StateTakenOver:
			r.State, r.Kind, r.From, r.To, r.Confirmed = StateHandedOver, KindLock, r.Node.Name, move.To, true
		case r.State == StateCopyComplete && state == StateTakenOver:
			continue
		}
		out = append(out, r)
	}
	if state == StateTakenOver {
		move.TakeOverIDs = append(move.TakeOverIDs, move.ID)
	}
	move.TakeOverIDs = move.TakeOverIDs[max(len(move.TakeOverIDs)-maxTakeOverIDs, 0):]
	return append(out, move)
}

// findCompleteCopy returns the move whose copy of the module's database is completely received but not yet in use, if there is one.
func (rs Records) findCompleteCopy(module string) (Record, bool) {
	return rs.findLast(func(r Record) bool { return r.Module == module && r.State == StateCopyComplete && r.Kind == KindCopy })
}

// validate checks that the records are well-formed. This matters because module and node names are used in paths.
func (rs Records) validate() error {
	for _, r := range rs {
		switch {
		case !store.IsModule(r.Module):
			return fmt.Errorf("%q is not a module's name", r.Module)
		case r.ID == "" || !filepath.IsLocal(r.Node.Name):
			return fmt.Errorf("a move of %s has no ID or no node", r.Module)
		case !slices.Contains([]Kind{KindCopy, KindLock, KindNoFiles}, r.Kind):
			return fmt.Errorf("a move of %s has the unknown kind %q", r.Module, r.Kind)
		case !slices.Contains([]State{StateCopyComplete, StateTakenOver, StateHandedOver, stateHandingOver, stateForcing}, r.State):
			return fmt.Errorf("a move of %s has the unknown state %q", r.Module, r.State)
		case r.Kind == KindCopy && r.StoreID == "" && !r.Forced:
			return fmt.Errorf("a move of %s names no store", r.Module)
		}
	}
	return nil
}

// withNodeRenamed returns a copy of the records in which every mention of one node has its new name.
func (rs Records) withNodeRenamed(from, to string) Records {
	rs = slices.Clone(rs)
	for i := range rs {
		for _, name := range []*string{&rs[i].Node.Name, &rs[i].From, &rs[i].To} {
			if *name == from {
				*name = to
			}
		}
	}
	return rs
}
