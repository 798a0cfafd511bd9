package tools

import (
	"context"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/develop/chaos"
	"holon/cmd/internal/process/fleet"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

// maxRandomSeed keeps a random seed short enough to type.
const maxRandomSeed = 1_000_000

func newChaosCommand(e program.CommandEnvironment) *cobra.Command {
	o := chaos.Options{Program: e.Program, Env: e.Env, Log: e.Err}
	if !strings.Contains(os.Args[0], "go-build") { // The temporary path of a binary from go run is useless in a suggested command.
		o.Binary = os.Args[0]
	}
	var format terminal.OutputFormat
	c := &cobra.Command{
		Use: "chaos [flags] [-- COMMAND]", Short: "run your tests against the split program, while nodes and links fail",
		Long: "chaos starts the program as several nodes in a temporary folder, and runs COMMAND with the gateway's address in $CHAOS_URL. Meanwhile " +
			"it kills, freezes and restarts nodes, delays and cuts the links between them, and repeats and reorders events. The seed decides the " +
			"order. Then it waits for events, runs the check, and reports which routes failed under which fault. If the command or the check fails, " +
			"further runs find the fault that causes it. Without COMMAND, the load comes from the simulated customers of holon demo.\n\n" +
			"The nodes use no configured database, broker or backup, unless you name it. Your modules still call the services in their own " +
			"settings. The exit code is 0 without findings, 1 with findings, and 69 if the run was not possible or proved nothing.",
		Example: "  holon chaos\n  holon chaos --for 2m --check ./check.sh -- ./load.sh\n" +
			"  holon chaos --apart order --faults kill,repeat --seed 7 -- go test -count=1 ./e2e",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 && c.ArgsLenAtDash() != 0 {
				return exit.UsageError(c, "put -- before the command: holon chaos [flags] -- COMMAND")
			}
			if o.Command = args; !c.Flags().Changed("seed") {
				o.Seed = rand.Uint64N(maxRandomSeed)
			}
			return runChaos(c, o, format)
		},
	}
	f := c.Flags()
	f.Uint64Var(&o.Seed, "seed", 0, "seed for the order and the length of the faults (default: a random one)")
	f.DurationVar(&o.Duration, "for", 0, "repeat COMMAND for this time (default: once, or 1m without COMMAND)")
	f.StringArrayVar(&o.Apart, "apart", nil, program.ApartFlagHelp)
	f.StringSliceVar(&o.Faults, "faults", nil, "faults to inject: kill, restart, freeze, cut, delay, repeat, reorder, or none; each may have a target, as in kill:order (default: all)")
	f.DurationVar(&o.RTT, "rtt", 0, "round-trip time between nodes for the whole run")
	f.StringVar(&o.Check, "check", "", "shell command that checks the data at the end, after all events are delivered")
	f.StringSliceVar(&o.Optional, "optional", nil, "modules whose absence must fail no route of another module")
	f.StringVar(&o.Settings.File, "config", "", fleet.ConfigFlagHelp)
	f.StringArrayVar(&o.Settings.Set, "set", nil, fleet.SetFlagHelp)
	f.StringSliceVar(&o.Settings.Use, "use", nil, fleet.UseFlagHelp)
	f.BoolVar(&o.Narrow, "narrow", true, "find the cause of a failure with further runs")
	format.AddFlag(c)
	return c
}

// runChaos tests the program under injected failures, and prints the report. It returns an error if the test found problems.
func runChaos(c *cobra.Command, o chaos.Options, format terminal.OutputFormat) error {
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	defer cmdutil.OnExitSignal(cancel, cancel)()
	// Keep the user's test command from hanging if it reads from the terminal. The command runs in the background, where such a read
	// would suspend it forever. It inherits these ignored signals, so the read fails instead.
	signal.Ignore(syscall.SIGTTIN, syscall.SIGTTOU)
	report, err := chaos.Run(ctx, o)
	if report != nil {
		show := func() error { return report.Print(c.OutOrStdout()) }
		if format == "json" {
			show = func() error { return terminal.PrintJSON(c, report) }
		}
		if err := show(); err != nil {
			return err
		}
	}
	switch {
	case ctx.Err() != nil:
		return &exit.Error{Code: exit.Interrupted, Text: "chaos was interrupted"}
	case err == nil && len(report.Findings) > 0:
		return exit.Errorf("", "chaos reported %s", terminal.Plural(len(report.Findings), "finding", "findings"))
	default:
		return err
	}
}
