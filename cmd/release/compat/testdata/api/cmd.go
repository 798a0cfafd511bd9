package cmd

import "holon/modules/broker"
import "context"
import "flag"
import "net/http"
import "io"
import "holon/modules"
import "log/slog"

func Client[S any](in *Invocation) (client S, err error)

func ClientOf[S any](n *Node) (client S, err error)

type Command struct {
	Name  string
	Args  string
	Help  string
	Flags func(*flag.FlagSet)
	Run   func(ctx context.Context, in *Invocation) error
}

func Commands(commands ...Command) modules.Option

type Invocation struct {
	Args   []string
	Stdin  io.Reader
	Stdout io.Writer
	Stderr io.Writer
}

func (*Invocation) UsageError(message string) error

func Main(all ...modules.Module) int

type Node struct {
	_ [0]func() // no ==
}

func (*Node) ServeHTTP(w http.ResponseWriter, r *http.Request)
func (*Node) Stop() error
func (*Node) Wait() error

type Program struct {
	Name       string
	Version    string
	Modules    []modules.Module
	Middleware modules.Middleware
	Commands   []Command
	Brokers    []broker.Kind
}

func (Program) Main() int
func (Program) Start(ctx context.Context, options StartOptions) (*Node, error)

type StartOptions struct {
	Settings map[string]string
	Log      *slog.Logger
}
