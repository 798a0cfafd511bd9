package program

import (
	"context"
	"flag"
	"io"
)

// Command is a custom command that a program adds to holon's own commands. It is the internal form of cmd.Command, which documents the
// fields.
type Command struct {
	Name, Args, Help string
	Flags            func(*flag.FlagSet)
	Run              func(context.Context, CommandInvocation) error
}

// CommandInvocation holds the arguments, streams and helpers for one run of a Command.
type CommandInvocation struct {
	Args     []string
	In       io.Reader
	Out, Err io.Writer
	// Connect creates a client for calling a module, and stores it in *client. The argument must point to a variable whose type is an
	// interface of the module's contract.
	Connect func(client any) error
	// UsageError returns an error for a wrong argument or flag.
	UsageError func(message string) error
}
