package demo

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process"
	"holon/cmd/internal/process/fleet"
	"holon/transport/wake"
)

const (
	// AutoSplitDelay is how long a demo that splits runs as one process, unless a key comes first.
	AutoSplitDelay = 8 * time.Second
	// pauseBetweenMoves is the time between two moves, so that a person can see each.
	pauseBetweenMoves = time.Second
)

// movedModules are the modules that move, in their order.
var movedModules = []string{"order", "user"}

// Splitter moves order and user to nodes of their own and back, with the command that a person would type.
type Splitter struct {
	fleet *Fleet
	// requests has the last request that was not begun yet: true to split, false to merge.
	requests chan bool
	// started are the empty nodes that Run has started.
	started map[*fleet.Node]bool
}

// NewSplitter returns the splitter of a fleet from NewMonolith.
func NewSplitter(f *Fleet) *Splitter {
	return &Splitter{fleet: f, requests: make(chan bool, 1), started: make(map[*fleet.Node]bool)}
}

// Request has Run split or merge, after the moves that are under way. It is for one goroutine.
func (s *Splitter) Request(split bool) {
	select {
	case <-s.requests:
	default:
	}
	s.requests <- split
}

// Run does what Ask asks for until ctx ends. It splits by itself if nobody asks for anything.
func (s *Splitter) Run(ctx context.Context) {
	autoSplit := time.After(AutoSplitDelay)
	for {
		split := true
		select {
		case <-ctx.Done():
			return
		case <-autoSplit:
		case split = <-s.requests:
		}
		autoSplit = nil
		err := s.moveModules(ctx, split)
		switch {
		case ctx.Err() != nil:
		case err != nil:
			s.fleet.report(fmt.Sprintf("%v; press s or m to try again", err))
		case split:
			s.fleet.report("\nthree processes serve now; m moves the modules back")
		default:
			s.fleet.report("\none process serves everything; s splits it")
		}
	}
}

// moveModules moves each module that is not in its place.
func (s *Splitter) moveModules(ctx context.Context, split bool) error {
	pause := time.Duration(0)
	for i, module := range movedModules {
		to := s.fleet.Nodes[0]
		if split {
			to = s.fleet.Nodes[1+i]
		}
		if s.nodeWithData(ctx, module) == to {
			continue
		}
		if err := wake.Sleep(ctx, pause); err != nil {
			return err
		}
		pause = pauseBetweenMoves
		if split && !s.started[to] {
			s.fleet.report(fmt.Sprintf("\n$ holon run --name %s -m none --data-dir %[1]s --join %s", to.Name, s.fleet.Nodes[0].Address("gossip")))
			if err := s.fleet.startNode(to); err != nil {
				return err
			}
			s.started[to] = true
		}
		if err := s.move(ctx, module, to); err != nil {
			return err
		}
	}
	return nil
}

// KillDataNode ends the node that has order, as kill -9 does, or else the one that has user. It reports whether one was there.
func (s *Splitter) KillDataNode(ctx context.Context) bool {
	for _, module := range movedModules {
		if m := s.nodeWithData(ctx, module); m != nil && m.Kill() {
			return true
		}
	}
	return false
}

// nodeWithData returns the node that has the data of a module, and nil if no node says so.
func (s *Splitter) nodeWithData(ctx context.Context, module string) *fleet.Node {
	for _, source := range s.fleet.Nodes {
		var l admin.MemberList
		n, ready := source.AdminClient()
		if !ready || len(admin.RespondingNodes(ctx, []admin.Client{n})) == 0 || n.Get(ctx, "/members", &l) != nil {
			continue
		}
		for _, m := range s.fleet.Nodes {
			if slices.ContainsFunc(l.Homes, func(h admin.MemberHome) bool { return h.Module == module && h.Node == m.Name }) {
				return m
			}
		}
	}
	return nil
}

// move runs holon move, and shows what it prints.
func (s *Splitter) move(ctx context.Context, module string, to *fleet.Node) error {
	s.fleet.report(fmt.Sprintf("\n$ holon move %s --to %s", module, to.Name))
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	out := &process.LineWriter{OnLine: func(line string) { s.fleet.report("  " + line) }}
	if err := s.fleet.RunCommand(ctx, []string{binary, "move", module, "--to=" + to.Name}, nil, out, out); err != nil {
		return fmt.Errorf("the move of %s has failed (%w)", module, err)
	}
	return nil
}
