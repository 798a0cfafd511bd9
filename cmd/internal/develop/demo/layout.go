package demo

import (
	"holon/cmd/internal/process/fleet"
	"holon/cmd/internal/program"
	"holon/transport/trust"
)

// NewFleet makes the folder of a demo with three nodes in one data dir. tell is told what becomes of the nodes, a line at a time.
func NewFleet(e program.Environment, tell func(string)) (*Fleet, error) {
	placement := [][]string{edgeOf(e.Program), {"order"}, {"user"}}
	nodes, err := fleet.New(fleet.Options{Program: e.Program, Verb: "demo", Env: e.Env, Placement: placement})
	if err != nil {
		return nil, err
	}
	return newFleet(nodes, len(placement), tell), nil
}

// NewMonolith is NewFleet for a demo that begins with one node. Two empty ones are for a Splitter to start. Each has a data dir of its own, as
// on another machine, so they share a secret.
func NewMonolith(e program.Environment, tell func(string)) (*Fleet, error) {
	s, err := fleet.LoadSettings(e.Program, fleet.Sources{Defaults: map[string]string{"cluster_secret": trust.NewSecret()}})
	if err != nil {
		return nil, err
	}
	nodes, err := fleet.New(fleet.Options{Program: e.Program, Verb: "demo", Env: e.Env, Settings: s})
	if err != nil {
		return nil, err
	}
	nodes.Add("a", "a", append(edgeOf(e.Program), withData...)...)
	nodes.Add("b", "b", "none")
	nodes.Add("c", "c", "none")
	return newFleet(nodes, 1, tell), nil
}

// edgeOf returns the modules that stay with the gateway.
func edgeOf(p program.Program) []string {
	if p.HasModule("registry") {
		return []string{"gateway", "registry"}
	}
	return []string{"gateway"}
}
