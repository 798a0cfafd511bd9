// Package cmd makes a program from a list of modules: one binary with all commands, which runs the modules in one process or on many nodes.
// Begin with [Main], or with [Program] to add a name, middleware or a [Command] of your own:
//
//	func main() { os.Exit(cmd.Main(gatewayfx.Module(), userfx.Module(), invoicefx.Module())) }
//
// The modules that come with holon may be left out. docs/recipes.md shows how to write a module.
package cmd

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/broker"
)

// Program describes a binary: its name, version, modules and commands.
type Program struct {
	// Name is the program's name in help texts and hints; empty means the name of the executable.
	Name string
	// Version is the release's version; empty means the one that Go stamps into the binary.
	Version string
	Modules []modules.Module
	// Middleware wraps the calls, events and routes of all modules but the gateway and the registry.
	Middleware modules.Middleware
	// Commands are added to the built-in ones.
	Commands []Command
	// Brokers are the kinds of brokers that the settings outlets and inlets may name, such as kafka.Kind().
	Brokers []broker.Kind
}

// Main runs a program of these modules, with the arguments of the process. It returns the exit code.
func Main(all ...modules.Module) int { return Program{Modules: all}.Main() }

// Main runs the program with the arguments of the process. It returns the exit code.
//
// A node connects Go's usual globals, unless the program has set them before: slog and log write to the node's log, otel.Tracer records
// in its traces, and the metrics of prometheus.DefaultRegisterer appear in its /metrics.
func (p Program) Main() int {
	if p.Name == "" {
		p.Name = strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe")
	}
	prog := program.Program{Name: p.Name, Version: p.Version, Modules: p.Middleware.Wrap(p.Modules...), Brokers: p.Brokers}
	for _, c := range p.Commands {
		prog.Commands = append(prog.Commands, c.toInternal())
	}
	return cli.Run(context.Background(), os.Args[1:], program.Environment{
		Program: prog, In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Env: os.Environ(), OwnsProcess: true,
	})
}
