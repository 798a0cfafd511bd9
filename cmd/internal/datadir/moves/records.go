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
	// Copy is for a file that goes to another data dir.
	Copy Kind = "copy"
	// Lock is for a file that stays where it is, because both nodes share the data dir.
	Lock Kind = "lock"
	// NoFiles is for a module without storage, or with its data on a server.
	NoFiles Kind = "no-files"
)

// State is how far a move has come on one node.
type State string

const (
	// Whole says that the target has all it needs, and waits to hear whether the source has given the module.
	Whole State = "whole"
	// Taken says that the target runs the module from now on.
	Taken State = "taken"
	// Given says that the source does not run the module any more.
	Given State = "given"

	// giving and forcing are intents, which are on disk only during a step or after a crash.
	giving  State = "giving"
	forcing State = "forcing"
)

// Node says whose a record is.
type Node struct {
	Name string `json:"name"`
	// Host and Flags let a node find its records when it returns under another host name. Flags are the modules that its settings name.
	Host  string   `json:"host,omitempty"`
	Flags []string `json:"flags,omitempty"`
}

// Record is one node's part in a move. A node has at most one that is Taken or Given for each module, and beside it one that is Whole.
type Record struct {
	ID     string `json:"id"`
	Module string `json:"module"`
	From   string `json:"from,omitempty"`
	To     string `json:"to"`
	// StoreID is empty for NoFiles.
	StoreID string `json:"store_id,omitempty"`
	Kind    Kind   `json:"kind"`

	// The Book sets the rest.

	State State `json:"state"`
	// Confirmed says that the target has taken what was Given.
	Confirmed bool `json:"confirmed,omitempty"`
	// Forced says that the module was Taken without the word of its source.
	Forced bool `json:"forced,omitempty"`
	// Refused says that the cluster uses other data of a module that was Taken, so the node no longer adds it to its flags.
	Refused bool      `json:"refused,omitempty"`
	At      time.Time `json:"at"`
	Node    Node      `json:"node"`
	// Took are the IDs of the last moves by which the node got the module, this one included.
	Took []string `json:"took,omitempty"`
}

// maxTook is how many IDs a record keeps, for sources that were away and ask late.
const maxTook = 16

// Unfinished reports whether the node still needs an answer from the other one.
func (r Record) Unfinished() bool { return r.State == Whole || r.State == Given && !r.Confirmed }

// decided reports whether the record says where the module runs.
func (r Record) decided() bool { return r.State == Taken || r.State == Given }

// Records are records, the oldest first. As JSON they can go into a backup, and come back by Restore.
type Records []Record

// Find returns the record of a move.
func (rs Records) Find(id string) (Record, bool) {
	return rs.last(func(r Record) bool { return r.ID == id })
}

// Last returns the newest record of a module.
func (rs Records) Last(module string) (Record, bool) {
	return rs.last(func(r Record) bool { return r.Module == module })
}

// Unfinished returns those that need an answer from another node.
func (rs Records) Unfinished() Records { return rs.where(Record.Unfinished) }

// Took reports whether a move has brought its module here, even if the module has moved on since.
func (rs Records) Took(id string) bool {
	return slices.ContainsFunc(rs, func(r Record) bool { return slices.Contains(r.Took, id) })
}

// Away returns the record of a module whose data has left the data dir.
func (rs Records) Away(module string) (Record, bool) {
	return rs.last(func(r Record) bool { return r.Module == module && r.State == Given && r.Kind == Copy })
}

// Came reports whether a module has moved to a node of the data dir, and has stayed.
func (rs Records) Came(module string) bool {
	return slices.ContainsFunc(rs, func(r Record) bool { return r.Module == module && r.State == Taken })
}

// Of returns the records of one node.
func (rs Records) Of(node string) Records {
	return rs.where(func(r Record) bool { return r.Node.Name == node })
}

func (rs Records) last(is func(Record) bool) (Record, bool) {
	for _, r := range slices.Backward(rs) {
		if is(r) {
			return r, true
		}
	}
	return Record{}, false
}

func (rs Records) where(is func(Record) bool) (found Records) {
	for _, r := range rs {
		if is(r) {
			found = append(found, r)
		}
	}
	return found
}

func (rs Records) without(is func(Record) bool) Records {
	return rs.where(func(r Record) bool { return !is(r) })
}

// drop leaves out one record.
func (rs Records) drop(gone Record) Records {
	return rs.without(func(r Record) bool { return r.ID == gone.ID && r.State == gone.State && r.Node.Name == gone.Node.Name })
}

// decide makes a move the last word of its node on the module, and brings the records of the data dir's other nodes in line: only one of
// them can have the module's file.
func (rs Records) decide(move Record, state State) (out Records) {
	move.State, move.Took = state, nil
	for _, r := range rs {
		switch own := r.Node.Name == move.Node.Name; {
		case r.Module != move.Module:
		case r.State == Whole && move.Forced && (own || r.Kind != NoFiles):
			move.Took = append(move.Took, r.ID)
			continue
		case own:
			move.Took = append(move.Took, r.Took...)
			continue
		case r.State == Given && r.Kind == Copy: // its data is back in the data dir, or on a server
			r.Kind, r.To, r.Confirmed = Lock, move.To, true
		case r.Kind == NoFiles || move.Kind == NoFiles:
		case r.State == Taken:
			r.State, r.Kind, r.From, r.To, r.Confirmed = Given, Lock, r.Node.Name, move.To, true
		case r.State == Whole && state == Taken:
			continue
		}
		out = append(out, r)
	}
	if state == Taken {
		move.Took = append(move.Took, move.ID)
	}
	move.Took = move.Took[max(len(move.Took)-maxTook, 0):]
	return append(out, move)
}

// whole returns the record of the whole copy of a module in IncomingDir.
func (rs Records) whole(module string) (Record, bool) {
	return rs.last(func(r Record) bool { return r.Module == module && r.State == Whole && r.Kind == Copy })
}

// check refuses records that no release has written. Their names become paths.
func (rs Records) check() error {
	for _, r := range rs {
		switch {
		case !storage.IsModule(r.Module):
			return fmt.Errorf("%q is not a module's name", r.Module)
		case r.ID == "" || !filepath.IsLocal(r.Node.Name):
			return fmt.Errorf("a move of %s has no ID or no node", r.Module)
		case !slices.Contains([]Kind{Copy, Lock, NoFiles}, r.Kind):
			return fmt.Errorf("a move of %s has the unknown kind %q", r.Module, r.Kind)
		case !slices.Contains([]State{Whole, Taken, Given, giving, forcing}, r.State):
			return fmt.Errorf("a move of %s has the unknown state %q", r.Module, r.State)
		case r.Kind == Copy && r.StoreID == "" && !r.Forced:
			return fmt.Errorf("a move of %s names no store", r.Module)
		}
	}
	return nil
}

// rename gives a node another name in all records.
func (rs Records) rename(from, to string) Records {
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
