package moves

import (
	"fmt"
	"log/slog"
	"slices"
	"time"
)

// Placement is what a node runs, once the records have corrected its flags.
type Placement struct {
	// Placed are the modules to run, sorted.
	Placed []string
	// Came are the moves of modules that run here although the flags do not name them. Left are those of modules that the flags name and
	// that do not run here.
	Came, Left Records
	// Refused are the moves of modules that came here, and of which the cluster uses other data by now.
	Refused Records
	// Waiting are this node's moves that need an answer from another node.
	Waiting Records
	// Stranded are moves that have brought a module to the data dir which this node does not run, and no other that is running.
	Stranded Records
}

// Place corrects the flags of a node. Known are the modules of the program.
func (rs Records) Place(self Node, known []string) Placement {
	own := rs.Of(self.Name)
	p := Placement{Placed: []string{}, Waiting: own.Unfinished()}
	for _, module := range self.Flags {
		r, left := rs.Away(module)
		if !left {
			r, left = own.last(func(r Record) bool { return r.Module == module && r.State == Given })
		}
		if left {
			p.Left = append(p.Left, r)
		} else {
			p.Placed = append(p.Placed, module)
		}
	}
	for _, r := range rs {
		switch {
		case r.State != Taken || slices.Contains(self.Flags, r.Module):
		case r.Refused:
			if r.Node.Name == self.Name {
				p.Refused = append(p.Refused, r)
			}
		case r.Node.Name == self.Name && slices.Contains(known, r.Module):
			p.Came, p.Placed = append(p.Came, r), append(p.Placed, r.Module)
		default:
			p.Stranded = append(p.Stranded, r)
		}
	}
	slices.Sort(p.Placed)
	return p
}

// Lines say what differs from the flags and why, one line for each module.
func (p Placement) Lines() (lines []string) {
	for _, r := range p.Came {
		how := "from node " + r.From
		if r.Forced || r.From == "" {
			how = "by holon move"
		}
		lines = append(lines, fmt.Sprintf("%s came here %s at %s, and runs although -m does not name it", r.Module, how, r.At.Format(time.RFC3339)))
	}
	for _, r := range p.Left {
		lines = append(lines, r.Departure()+", and does not run here")
	}
	for _, r := range p.Refused {
		lines = append(lines, r.Module+" had moved here, and does not run: the cluster uses other data of it")
	}
	for _, r := range p.Waiting {
		if r.State == Whole {
			lines = append(lines, fmt.Sprintf("%s is moving here, and waits for node %s; if that is gone for good: %s", r.Module, r.From, r.forceCommand()))
		} else {
			lines = append(lines, fmt.Sprintf("%s has not been confirmed by node %s yet; if that is gone for good: %s", r.Module, r.To, r.forceCommand()))
		}
	}
	return lines
}

// Departure says where a module went that was Given, and when.
func (r Record) Departure() string {
	return fmt.Sprintf("%s moved to node %s at %s", r.Module, r.To, r.At.Format(time.RFC3339))
}

func (r Record) forceCommand() string {
	return fmt.Sprintf("holon move %s --to %s --force", r.Module, r.Node.Name)
}

// Log says the same as Lines in the log.
func (p Placement) Log(log *slog.Logger) {
	for _, r := range p.Came {
		log.Info("running a module that has moved here, although -m does not name it", "module", r.Module, "from", r.From, "at", r.At)
	}
	for _, r := range p.Left {
		log.Info("not running a module that has moved away", "module", r.Module, "to", r.To, "at", r.At,
			"hint", "holon move "+r.Module+" --to NODE moves it again")
	}
	for _, r := range p.Refused {
		log.Warn("not running a module that had moved here, because the cluster uses other data of it", "module", r.Module,
			"hint", "to use the data here instead, stop the node that runs the module and start this one with --new-store "+r.Module)
	}
	for _, r := range p.Stranded {
		log.Info("the data dir has a module that has moved here, and this node does not run it", "module", r.Module, "moved_to", r.Node.Name,
			"hint", "start node "+r.Node.Name+" with a program that has the module, or add it to -m")
	}
	for _, r := range p.Waiting {
		log.Warn("a move is unfinished, and needs the other node", "module", r.Module, "from", r.From, "to", r.To, "state", r.State,
			"hint", "start the other node; if it is gone for good: "+r.forceCommand())
	}
}
