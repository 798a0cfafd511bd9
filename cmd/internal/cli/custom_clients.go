package cli

import (
	"context"
	"log/slog"
	"reflect"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	"go.uber.org/fx"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules"
	"holon/transport/contract"
	"holon/transport/rpc"
)

// connector gives a program's command the clients of modules, which call through the admin port of a running node.
type connector struct {
	outside program.Environment
	at      cmdutil.NodeFinder
	// flags has those that find the node. They are kept apart from the command's own, where --name must not be read as a setting.
	flags cobra.Command
}

func newConnector(e program.Environment) *connector {
	c := &connector{outside: e, at: cmdutil.NodeFinder{AnyNode: true}}
	c.at.AddFlags(&c.flags)
	return c
}

// connect sets the variable that client points to.
func (c *connector) connect(ctx context.Context, client any) error {
	log := slog.New(slog.DiscardHandler)
	calls, err := rpc.New(rpc.Params{Log: log, Metrics: prometheus.NewRegistry()})
	if err != nil {
		return err
	}
	if !populate(c.outside.Program.Modules, fx.Supply(calls, log), client) {
		return exit.Errorf("pass cmd.Client an interface from the contract of one of the program's modules",
			"no module has a client that is a %v", reflect.TypeOf(client).Elem())
	}
	finder := c.flags // a copy, because a command may connect from several goroutines
	finder.SetContext(ctx)
	node, err := c.at.Find(&finder, c.outside, c.at.AnyNode)
	if err != nil {
		return err
	}
	calls.Forward(node.CallMethod)
	return nil
}

// populate takes the client from the first module that has it, as a constructor would.
func populate(all []modules.Module, base fx.Option, client any) bool {
	for _, m := range all {
		part, err := modules.Part(all, string(contract.Node), contract.Node, []string{m.Name}, fx.Populate(client))
		if err == nil && fx.New(fx.NopLogger, base, part).Err() == nil {
			return true
		}
	}
	return false
}
