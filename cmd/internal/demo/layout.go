package demo

import (
	"fmt"
	"os"
	"path/filepath"

	"holon/cmd/internal/program"
	"holon/transport/trust"
)

// NewFleet makes the folder of a demo with three nodes in one data dir. tell is told what becomes of the nodes, a line at a time.
func NewFleet(p program.Program, tell func(string)) (*Fleet, error) {
	f, err := newFleet(p, tell)
	if err != nil {
		return nil, err
	}
	f.nodes = []*member{newMember("edge", f.Dir, edgeOf(p)...), newMember("order", f.Dir, "order"), newMember("user", f.Dir, "user")}
	f.first = len(f.nodes)
	return f, nil
}

// NewMonolith is NewFleet for a demo that begins with one node. Two empty ones are for a Splitter to start. Each has a data dir of its own, as
// on another machine, so they share a secret.
func NewMonolith(p program.Program, tell func(string)) (*Fleet, error) {
	f, err := newFleet(p, tell)
	if err != nil {
		return nil, err
	}
	node := func(name string, modules ...string) *member {
		return newMember(name, filepath.Join(f.Dir, name), modules...)
	}
	f.nodes = []*member{node("a", append(edgeOf(p), withData...)...), node("b", "none"), node("c", "none")}
	f.first, f.env = 1, []string{"HOLON_CLUSTER_SECRET=" + trust.NewSecret()}
	return f, nil
}

func newFleet(p program.Program, tell func(string)) (*Fleet, error) {
	binary, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the binary to run nodes with: %w", err)
	}
	dir, err := os.MkdirTemp("", p.Name+"-demo-")
	if err != nil {
		return nil, fmt.Errorf("make a folder for the demo: %w", err)
	}
	return &Fleet{program: p, binary: binary, Dir: dir, tell: tell, stop: func() {}}, nil
}

// edgeOf returns the modules that stay with the gateway.
func edgeOf(p program.Program) []string {
	if p.Has("registry") {
		return []string{"gateway", "registry"}
	}
	return []string{"gateway"}
}
