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
	// AutoSplitDelay is how long demo --split runs as one process, unless the user presses a key first.
	AutoSplitDelay = 8 * time.Second
	// pauseBetweenMoves gives the user time to see each move.
	pauseBetweenMoves = time.Second
)

// movedModules are the modules that a Splitter moves, in that order.
var movedModules = []string{"order", "user"}

// Splitter moves the modules order and user to nodes of their own, and back. It runs the same command that an operator would type.
type Splitter struct {
	fleet *Fleet
	// requests holds the latest request that Run has not begun yet: true to split, false to merge.
	requests chan bool
	// started records the initially empty nodes that Run has started.
	started map[*fleet.Node]bool
}

// NewSplitter returns a Splitter for a fleet from NewMonolith.
func NewSplitter(f *Fleet) *Splitter {
	return &Splitter{fleet: f, requests: make(chan bool, 1), started: make(map[*fleet.Node]bool)}
}

// Request makes Run split or merge, after the moves that are in progress. It replaces an earlier request that is still waiting. Only
// one goroutine may call it.
func (s *Splitter) Request(split bool) {
	select {
	case <-s.requests:
	default:
	}
	s.requests <- split
}

// Run carries out each Request until ctx ends. If no request comes within AutoSplitDelay, it splits.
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

// moveModules moves each module to its own node if split is true, and otherwise to the first node. It skips a module that is there
// already.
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

// KillDataNode kills the node with the data of order, or if that node is down, the node with the data of user. It reports whether it
// has killed a node.
func (s *Splitter) KillDataNode(ctx context.Context) bool {
	return slices.ContainsFunc(movedModules, func(module string) bool {
		n := s.nodeWithData(ctx, module)
		return n != nil && n.Kill()
	})
}

// nodeWithData returns the node that holds the data of a module. It returns nil if no responding node reports one.
func (s *Splitter) nodeWithData(ctx context.Context, module string) *fleet.Node {
	for _, source := range s.fleet.Nodes {
		var l admin.MemberList
		n, ready := source.AdminClient()
		if !ready || len(admin.RespondingNodes(ctx, []admin.Client{n})) == 0 || n.Get(ctx, "/members", &l) != nil {
			continue
		}
		for _, m := range s.fleet.Nodes {
			if slices.ContainsFunc(l.Homes, func(h admin.ModuleDataLocation) bool { return h.Module == module && h.Node == m.Name }) {
				return m
			}
		}
	}
	return nil
}

// move runs the command move, and reports its output.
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
