package cmd

import "holon/modules/broker"
import "context"
import "flag"
import "io"
import "holon/modules"

func Client[S any](in *Invocation) (client S, err error)

type Command struct {
	Name  string
	Args  string
	Help  string
	Flags func(*flag.FlagSet)
	Run   func(ctx context.Context, in *Invocation) error
}

type Invocation struct {
	Args   []string
	Stdin  io.Reader
	Stdout io.Writer
	Stderr io.Writer
}

func (*Invocation) UsageError(message string) error

func Main(all ...modules.Module) int

type Program struct {
	Name       string
	Version    string
	Modules    []modules.Module
	Middleware modules.Middleware
	Commands   []Command
	Brokers    []broker.Kind
}

func (Program) Main() int
