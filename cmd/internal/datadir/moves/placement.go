package moves

import (
	"fmt"
	"log/slog"
	"slices"
	"time"
)

// Placement lists the modules that a node runs. These are the modules named by its -m flag, plus modules that have moved in, minus
// modules that have moved out.
type Placement struct {
	// Modules lists the modules to run, sorted.
	Modules []string
	// MovedIn holds the moves of modules that run here although the -m flag does not name them. MovedOut holds the moves of modules that
	// the flag names, but that have left.
	MovedIn, MovedOut Records
	// Refused holds the moves of modules that came here but do not run, because the cluster now uses another database for them.
	Refused Records
	// Unfinished holds this node's moves that still need a reply from the other node.
	Unfinished Records
	// NotRunning holds the moves of modules whose data came into this data dir, but that this node does not run. In the result of
	// Journal.Start, it omits the modules that belong to another running node, and those whose file is gone, as after holon db copy.
	NotRunning Records
}

// Placement returns the modules that the given node runs once these moves are taken into account. programModules lists all modules of
// the program.
func (rs Records) Placement(self Node, programModules []string) Placement {
	own := rs.OfNode(self.Name)
	p := Placement{Modules: []string{}, Unfinished: own.Unfinished()}
	for _, module := range self.FlagModules {
		r, movedOut := rs.FindMoveOut(module)
		if !movedOut {
			r, movedOut = own.findLast(func(r Record) bool { return r.Module == module && r.State == StateHandedOver })
		}
		if movedOut {
			p.MovedOut = append(p.MovedOut, r)
		} else {
			p.Modules = append(p.Modules, module)
		}
	}
	for _, r := range rs {
		switch {
		case r.State != StateTakenOver || slices.Contains(self.FlagModules, r.Module):
		case r.Refused:
			if r.Node.Name == self.Name {
				p.Refused = append(p.Refused, r)
			}
		case r.Node.Name == self.Name && slices.Contains(programModules, r.Module):
			p.MovedIn, p.Modules = append(p.MovedIn, r), append(p.Modules, r.Module)
		default:
			p.NotRunning = append(p.NotRunning, r)
		}
	}
	slices.Sort(p.Modules)
	return p
}

// DescribeMoves explains why the node runs other modules than its -m flag names. It returns one message for each move.
func (p Placement) DescribeMoves() (messages []string) {
	for _, r := range p.MovedIn {
		how := "from node " + r.From
		if r.Forced || r.From == "" {
			how = "by holon move"
		}
		messages = append(messages, fmt.Sprintf("%s came here %s at %s, and runs although -m does not name it", r.Module, how, r.RecordedAt.Format(time.RFC3339)))
	}
	for _, r := range p.MovedOut {
		messages = append(messages, r.DescribeMoveOut()+", and does not run here")
	}
	for _, r := range p.Refused {
		messages = append(messages, r.Module+" had moved here, and does not run: the cluster uses other data of it")
	}
	for _, r := range p.Unfinished {
		if r.State == StateCopyComplete {
			messages = append(messages, fmt.Sprintf("%s is moving here, and waits for node %s; if that node is gone for good: %s", r.Module, r.From, r.forcedMoveCommand()))
		} else {
			messages = append(messages, fmt.Sprintf("%s was handed over to node %s, which has not confirmed that yet; if that node is gone for good: %s", r.Module, r.To, r.forcedMoveCommand()))
		}
	}
	return messages
}

// DescribeMoveOut returns a sentence that states to which node a module has moved, and when.
func (r Record) DescribeMoveOut() string {
	return fmt.Sprintf("%s moved to node %s at %s", r.Module, r.To, r.RecordedAt.Format(time.RFC3339))
}

func (r Record) forcedMoveCommand() string {
	return fmt.Sprintf("holon move %s --to %s --force", r.Module, r.Node.Name)
}

// Log logs why the node runs other modules than its -m flag names, with advice for the operator.
func (p Placement) Log(log *slog.Logger) {
	for _, r := range p.MovedIn {
		log.Info("running a module that has moved here, although -m does not name it", "module", r.Module, "from", r.From, "at", r.RecordedAt)
	}
	for _, r := range p.MovedOut {
		log.Info("not running a module that has moved away", "module", r.Module, "to", r.To, "at", r.RecordedAt,
			"hint", "holon move "+r.Module+" --to NODE moves it again")
	}
	for _, r := range p.Refused {
		log.Warn("not running a module that had moved here, because the cluster uses other data of it", "module", r.Module,
			"hint", "to use the data here instead, stop the node that runs the module and start this one with --new-store "+r.Module)
	}
	for _, r := range p.NotRunning {
		log.Info("the data dir has a module that has moved here, and this node does not run it", "module", r.Module, "moved_to", r.Node.Name,
			"hint", "start node "+r.Node.Name+" with a program that has the module, or add it to -m")
	}
	for _, r := range p.Unfinished {
		log.Warn("a move is unfinished, and needs the other node", "module", r.Module, "from", r.From, "to", r.To, "state", r.State,
			"hint", "start the other node; if it is gone for good: "+r.forcedMoveCommand())
	}
}
