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
	"holon/transport/runtime/wake"
)

const (
	// AutoSplitDelay is how long "holon demo --split" waits before it moves the modules to separate nodes. The user can press a key to
	// start earlier.
	AutoSplitDelay = 8 * time.Second
	// pauseBetweenMoves gives the user time to watch each module move to another node.
	pauseBetweenMoves = time.Second
)

// movedModules are the modules that "holon demo --split" moves between nodes, in this order.
var movedModules = []string{"order", "user"}

// ModuleMover moves the demo's "order" and "user" modules to nodes of their own, and back. It runs "holon move", as an operator would.
type ModuleMover struct {
	fleet *Fleet
	// requests holds the user's pending request: true to move the modules to separate nodes, false to move them back to one node.
	requests chan bool
	// started is the set of additional nodes that have been started to receive a module.
	started map[*fleet.Node]bool
}

// NewModuleMover returns a ModuleMover, which moves modules between the nodes of f. f must come from NewMonolithFleet.
func NewModuleMover(f *Fleet) *ModuleMover {
	return &ModuleMover{fleet: f, requests: make(chan bool, 1), started: make(map[*fleet.Node]bool)}
}

// RequestSplitOrMerge requests moving the modules to separate nodes if split is true, and back to one node otherwise. The moves begin
// after any moves in progress. A new request replaces a request that is still waiting. Only one goroutine may call this method.
func (s *ModuleMover) RequestSplitOrMerge(split bool) {
	select {
	case <-s.requests:
	default:
	}
	s.requests <- split
}

// Run moves the modules as requested, until ctx ends. If no request comes within AutoSplitDelay, it moves them to separate
// nodes.
func (s *ModuleMover) Run(ctx context.Context) {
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

// moveModules moves each module to its own node if toSeparateNodes is true, and otherwise to the first node. It skips a module that is
// there already.
func (s *ModuleMover) moveModules(ctx context.Context, toSeparateNodes bool) error {
	pause := time.Duration(0)
	for i, module := range movedModules {
		to := s.fleet.Nodes[0]
		if toSeparateNodes {
			to = s.fleet.Nodes[1+i]
		}
		if s.nodeStoringModule(ctx, module) == to {
			continue
		}
		if err := wake.Sleep(ctx, pause); err != nil {
			return err
		}
		pause = pauseBetweenMoves
		if toSeparateNodes && !s.started[to] {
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

// KillOrderOrUserNode kills the node that holds the order module's data. If that node is down, it kills the node with the user
// module's data. It reports whether it has killed a node.
func (s *ModuleMover) KillOrderOrUserNode(ctx context.Context) bool {
	return slices.ContainsFunc(movedModules, func(module string) bool {
		n := s.nodeStoringModule(ctx, module)
		return n != nil && n.Kill()
	})
}

// nodeStoringModule returns the node that holds the data of a module. It returns nil if no responding node reports one.
func (s *ModuleMover) nodeStoringModule(ctx context.Context, module string) *fleet.Node {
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

// move runs "holon move" to move a module to another node, and shows the command's output to the user.
func (s *ModuleMover) move(ctx context.Context, module string, to *fleet.Node) error {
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
