package moves

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"holon/modules/storage"
)

// Kind says how a module's data gets to the other node.
type Kind string

const (
	// KindCopy is for a file that goes to another data dir.
	KindCopy Kind = "copy"
	// KindLock is for a file that stays where it is, because both nodes share the data dir.
	KindLock Kind = "lock"
	// KindNoFiles is for a module without storage, or with its data on a server.
	KindNoFiles Kind = "no-files"
)

// State is how far a move has come on one node.
type State string

const (
	// StateCopyComplete says that the target has all it needs, and waits to hear whether the source has given the module.
	StateCopyComplete State = "whole"
	// StateTakenOver says that the target runs the module from now on.
	StateTakenOver State = "taken"
	// StateHandedOver says that the source does not run the module any more.
	StateHandedOver State = "given"

	// stateHandingOver and forcing are intents, which are on disk only during a step or after a crash.
	stateHandingOver State = "giving"
	stateForcing     State = "forcing"
)

// Node says whose a record is.
type Node struct {
	Name string `json:"name"`
	// Host and Flags let a node find its records when it returns under another host name. Flags are the modules that its settings name.
	Host        string   `json:"host,omitempty"`
	FlagModules []string `json:"flags,omitempty"`
}

// Record is one node's part in a move. A node has at most one that is Taken or Given for each module, and beside it one that is Whole.
type Record struct {
	ID     string `json:"id"`
	Module string `json:"module"`
	From   string `json:"from,omitempty"`
	To     string `json:"to"`
	// StoreID is empty for KindNoFiles.
	StoreID string `json:"store_id,omitempty"`
	Kind    Kind   `json:"kind"`

	// The Book sets the rest.

	State State `json:"state"`
	// Confirmed says that the target has taken what was Given.
	Confirmed bool `json:"confirmed,omitempty"`
	// Forced says that the module was Taken without the word of its source.
	Forced bool `json:"forced,omitempty"`
	// Refused says that the cluster uses other data of a module that was Taken, so the node no longer adds it to its flags.
	Refused    bool      `json:"refused,omitempty"`
	RecordedAt time.Time `json:"at"`
	Node       Node      `json:"node"`
	// TakeOverIDs are the IDs of the last moves by which the node got the module, this one included.
	TakeOverIDs []string `json:"took,omitempty"`
}

// maxTakeOverIDs is how many IDs a record keeps, for sources that were away and ask late.
const maxTakeOverIDs = 16

// IsUnfinished reports whether the node still needs an answer from the other one.
func (r Record) IsUnfinished() bool {
	return r.State == StateCopyComplete || r.State == StateHandedOver && !r.Confirmed
}

// isDecided reports whether the record says where the module runs.
func (r Record) isDecided() bool { return r.State == StateTakenOver || r.State == StateHandedOver }

// Records are records, the oldest first. As JSON they can go into a backup, and come back by Restore.
type Records []Record

// FindByID returns the record of a move.
func (rs Records) FindByID(id string) (Record, bool) {
	return rs.findLast(func(r Record) bool { return r.ID == id })
}

// LastOfModule returns the newest record of a module.
func (rs Records) LastOfModule(module string) (Record, bool) {
	return rs.findLast(func(r Record) bool { return r.Module == module })
}

// Unfinished returns those that need an answer from another node.
func (rs Records) Unfinished() Records { return rs.filter(Record.IsUnfinished) }

// TookOver reports whether a move has brought its module here, even if the module has moved on since.
func (rs Records) TookOver(id string) bool {
	return slices.ContainsFunc(rs, func(r Record) bool { return slices.Contains(r.TakeOverIDs, id) })
}

// MovedOut returns the record of a module whose data has left the data dir.
func (rs Records) MovedOut(module string) (Record, bool) {
	return rs.findLast(func(r Record) bool { return r.Module == module && r.State == StateHandedOver && r.Kind == KindCopy })
}

// HasMovedIn reports whether a module has moved to a node of the data dir, and has stayed.
func (rs Records) HasMovedIn(module string) bool {
	return slices.ContainsFunc(rs, func(r Record) bool { return r.Module == module && r.State == StateTakenOver })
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

// withoutRecord leaves out one record.
func (rs Records) withoutRecord(unwanted Record) Records {
	return rs.without(func(r Record) bool {
		return r.ID == unwanted.ID && r.State == unwanted.State && r.Node.Name == unwanted.Node.Name
	})
}

// withDecision makes a move the last word of its node on the module, and brings the records of the data dir's other nodes in line: only one of
// them can have the module's file.
func (rs Records) withDecision(move Record, state State) (out Records) {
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
		case r.State == StateHandedOver && r.Kind == KindCopy: // its data is back in the data dir, or on a server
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

// completeCopy returns the record of the whole copy of a module in incomingDir.
func (rs Records) completeCopy(module string) (Record, bool) {
	return rs.findLast(func(r Record) bool { return r.Module == module && r.State == StateCopyComplete && r.Kind == KindCopy })
}

// validate refuses records that no release has written. Their names become paths.
func (rs Records) validate() error {
	for _, r := range rs {
		switch {
		case !storage.IsModule(r.Module):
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

// withNodeRenamed gives a node another name in all records.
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
