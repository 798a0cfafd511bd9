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
	// Whole is how long a demo that splits runs as one process, unless a key comes first.
	Whole = 8 * time.Second
	// between is the time between two moves, so that a person can see each.
	between = time.Second
)

// withData are the modules that move, in their order.
var withData = []string{"order", "user"}

// Splitter moves order and user to nodes of their own and back, with the command that a person would type.
type Splitter struct {
	fleet *Fleet
	// wishes has the last request that was not begun yet: true to split, false to merge.
	wishes chan bool
	// started are the empty nodes that Run has started.
	started map[*fleet.Node]bool
}

// NewSplitter returns the splitter of a fleet from NewMonolith.
func NewSplitter(f *Fleet) *Splitter {
	return &Splitter{fleet: f, wishes: make(chan bool, 1), started: make(map[*fleet.Node]bool)}
}

// Ask has Run split or merge, after the moves that are under way. It is for one goroutine.
func (s *Splitter) Ask(apart bool) {
	select {
	case <-s.wishes:
	default:
	}
	s.wishes <- apart
}

// Run does what Ask asks for until ctx ends. It splits by itself if nobody asks for anything.
func (s *Splitter) Run(ctx context.Context) {
	unasked := time.After(Whole)
	for {
		apart := true
		select {
		case <-ctx.Done():
			return
		case <-unasked:
		case apart = <-s.wishes:
		}
		unasked = nil
		err := s.arrange(ctx, apart)
		switch {
		case ctx.Err() != nil:
		case err != nil:
			s.fleet.tell(fmt.Sprintf("%v; press s or m to try again", err))
		case apart:
			s.fleet.tell("\nthree processes serve now; m moves the modules back")
		default:
			s.fleet.tell("\none process serves everything; s splits it")
		}
	}
}

// arrange moves each module that is not in its place.
func (s *Splitter) arrange(ctx context.Context, apart bool) error {
	pause := time.Duration(0)
	for i, module := range withData {
		to := s.fleet.Nodes[0]
		if apart {
			to = s.fleet.Nodes[1+i]
		}
		if s.home(ctx, module) == to {
			continue
		}
		if err := wake.Sleep(ctx, pause); err != nil {
			return err
		}
		pause = between
		if apart && !s.started[to] {
			s.fleet.tell(fmt.Sprintf("\n$ holon run --name %s -m none --data-dir %[1]s --join %s", to.Name, s.fleet.Nodes[0].Address("gossip")))
			if err := s.fleet.start(to); err != nil {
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

// Kill ends the node that has order, as kill -9 does, or else the one that has user. It reports whether one was there.
func (s *Splitter) Kill(ctx context.Context) bool {
	for _, module := range withData {
		if m := s.home(ctx, module); m != nil && m.Kill() {
			return true
		}
	}
	return false
}

// home returns the node that has the data of a module, and nil if no node says so.
func (s *Splitter) home(ctx context.Context, module string) *fleet.Node {
	for _, asked := range s.fleet.Nodes {
		var l admin.MemberList
		n, ready := asked.Target()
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
	s.fleet.tell(fmt.Sprintf("\n$ holon move %s --to %s", module, to.Name))
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	out := &process.LineWriter{OnLine: func(line string) { s.fleet.tell("  " + line) }}
	if err := s.fleet.Run(ctx, []string{binary, "move", module, "--to=" + to.Name}, nil, out, out); err != nil {
		return fmt.Errorf("the move of %s has failed (%w)", module, err)
	}
	return nil
}
