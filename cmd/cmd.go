package cmd

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/runtime/kernel"
)

// Program describes a binary: its name, version, modules and commands.
type Program struct {
	// Name is the program's name in help texts and hints. Empty means the name of the executable. File names such as
	// holon.yaml, variables, metrics and stored data keep the word holon.
	Name string
	// Version is the program's version. Empty means the version that Go stamps into the binary.
	Version string
	Modules []modules.Module
	// Middleware wraps the calls, events and routes of all modules except the gateway and the registry.
	Middleware modules.Middleware
	// Commands are custom commands that belong to no module. A module declares its own with the part [Commands].
	Commands []Command
	// Brokers are the kinds of message brokers that the program supports, such as kafka.Kind(). The configuration chooses among them,
	// under "outlets" for sending events and under "inlets" for receiving events.
	Brokers []broker.Kind
}

// Main runs a program made of the given modules, and returns the exit code. It is short for Program{Modules: all}.Main().
func Main(all ...modules.Module) int { return Program{Modules: all}.Main() }

// Main runs the command that the process's arguments name, and returns the exit code. Pass the result to os.Exit.
//
// A node sets up Go's usual globals, unless the program has already set them. Packages slog and log then write to the node's log, and
// otel.Tracer records spans in the node's traces. The metrics of prometheus.DefaultRegisterer appear at the node's /metrics.
func (p Program) Main() int {
	return cli.Run(context.Background(), os.Args[1:], program.CommandEnvironment{
		Program: p.toInternal(), In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Env: os.Environ(), OwnsProcess: true,
	})
}

func (p Program) toInternal() program.Program {
	if p.Name == "" {
		p.Name = strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe")
	}
	prog := program.Program{Name: p.Name, Version: p.Version, Modules: kernel.OpenAll(p.Middleware.Wrap(p.Modules...)...), Brokers: p.Brokers}
	for _, c := range p.Commands {
		prog.Commands = append(prog.Commands, c.toInternal())
	}
	for _, m := range prog.Modules {
		for _, c := range m.Commands {
			prog.Commands = append(prog.Commands, c.(Command).toInternal())
		}
	}
	return prog
}

// Start starts a node inside an application that has its own main function, and returns when the node is ready. The node runs until ctx
// ends or [Node.Stop] is called.
//
// The node reads no arguments, handles no signals, and leaves the garbage collector and the globals of slog, otel and Prometheus alone.
// docs/reference/embedding.md lists two exceptions.
//
// It opens no public port, unless the setting http.addr is given: mount the [Node] in your own HTTP server. Its other ports are as for
// the command run, so the operator's commands reach it, and other nodes can join it.
func (p Program) Start(ctx context.Context, options StartOptions) (*Node, error) {
	n := &Node{program: p.toInternal().Completed()}
	n.program.ExplainFlags = func(message string) string { return settings.ExplainFlags(message, os.Environ()) }
	env := program.CommandEnvironment{Program: n.program, Err: os.Stderr, Env: os.Environ(), Embedded: true, Log: options.Log}
	s, err := settings.LoadEmbedded(env, options.Settings)
	if err == nil {
		n.running, err = node.StartEmbedded(ctx, s, env)
	}
	if err != nil {
		return nil, n.explain(err)
	}
	return n, nil
}
