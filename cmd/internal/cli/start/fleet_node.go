package start

import (
	"context"

	"github.com/spf13/cobra"

	"holon/cmd/internal/develop/chaos/inject"
	"holon/cmd/internal/process/fleet"
	"holon/cmd/internal/program"
)

// newChildNodeCommand returns the hidden command that `holon demo` and `holon chaos` use to start their nodes. It works like `holon run`, but
// stops when its standard input is closed. So the node does not outlive its parent process.
func newChildNodeCommand(e program.CommandEnvironment) *cobra.Command {
	var withLinks bool
	var faults string
	c := &cobra.Command{
		Use: fleet.NodeCommand, Hidden: true,
		RunE: func(c *cobra.Command, args []string) (err error) {
			if faults != "" {
				if e.Program.Modules, err = inject.WrapModulesWithFaults(e.Program.Modules, faults); err != nil {
					return err
				}
			}
			ctx, stop := context.WithCancel(c.Context())
			defer stop()
			links := fleet.NewNetworkSimulator()
			defer links.Close()
			go func() { // This goroutine lasts until the input ends or the process exits.
				defer stop()
				links.ReadFaultUpdates(e.In)
			}()
			if withLinks {
				e.NetworkFaults = links
			}
			run := newRunCommand(e)
			run.SetArgs(args)
			run.SilenceErrors, run.SilenceUsage = true, true
			return run.ExecuteContext(ctx)
		},
	}
	c.Flags().BoolVar(&withLinks, "links", false, "delay and cut the links to other nodes, as the standard input says")
	c.Flags().StringVar(&faults, inject.FlagName, "", "a seed, and the faults that act inside the node")
	return c
}
