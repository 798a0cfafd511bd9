package start

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/develop/dev"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/kernel"
)

func newDevCommand(e program.CommandEnvironment) *cobra.Command {
	var split, plan bool
	runFlags := newRunCommand(e).Flags()
	c := &cobra.Command{
		Use: "dev [PACKAGE]", Short: "run the program from its source, and rebuild and restart it at each change",
		Long: "dev builds and runs the program, and does so again when you save a Go file, an embedded file, go.mod or the configuration. It first " +
			"generates the code of a changed contract. The port of the API stays open, so requests wait during a restart. If a build fails, dev " +
			"shows the errors and the last good build keeps serving. --strict is on by default.\n\n" +
			"PACKAGE is the main package; by default that of this binary, or the current folder. dev accepts all flags and settings of run. To list " +
			"them: holon run --help, or holon config reference",
		Example: "  go run . dev\n  go run . dev --split               a process for each module",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			s, err := settings.Load(c, e)
			if err == nil && len(s.Placed) == 0 && slices.Contains(s.Config.Modules, loader.None) {
				return exit.UsageError(c, "dev needs modules to run: for a node that waits for holon move, use run -m none")
			}
			if plan && err == nil {
				return dev.NewStartupPlan(s).Print(e.Out)
			}
			// `holon dev` starts despite most errors in the settings, except an invalid flag. A module that this binary lacks may
			// exist in the source code. An invalid file can be fixed while the command keeps running.
			if configErr, ok := errors.AsType[*loader.Error](err); plan || ok && configErr.Origin.Layer == loader.FromFlag && configErr.Key != "modules" {
				return err
			}
			o := dev.Options{Name: e.Program.Name, Package: strings.Join(args, ""), Split: split, Flags: changedFlags(c, runFlags), Env: e.Env, Out: e.Out, Err: e.Err}
			if err != nil {
				s = nil
			}
			return runDev(c, e, s, o)
		},
	}
	c.Flags().SortFlags = false // List dev's own flags first.
	c.Flags().BoolVar(&split, "split", false, "run each module in a process of its own, on loopback")
	runFlags.VisitAll(func(f *pflag.Flag) { f.Hidden = !slices.Contains(strings.Fields(cmdutil.CommonSettingFlags), f.Name) })
	c.Flags().AddFlagSet(runFlags)
	c.Flags().BoolVar(&plan, "plan", false, "print what this binary would run, for a running dev")
	_ = c.Flags().MarkHidden("plan") // This cannot fail: the flag exists.
	return c
}

// changedFlags returns the flags of runFlags that the user has set, with their values as text.
func changedFlags(c *cobra.Command, runFlags *pflag.FlagSet) dev.Flags {
	flags := make(dev.Flags)
	c.Flags().Visit(func(f *pflag.Flag) {
		switch list, isList := f.Value.(pflag.SliceValue); {
		case runFlags.Lookup(f.Name) == nil:
		case isList:
			flags[f.Name] = strings.Join(list.GetSlice(), ",")
		default:
			flags[f.Name] = f.Value.String()
		}
	})
	return flags
}

// runDev runs `holon dev`, which rebuilds and restarts the program whenever its source changes. The settings s are nil if this binary
// cannot load them.
func runDev(c *cobra.Command, e program.CommandEnvironment, s *settings.Settings, o dev.Options) (err error) {
	for name := range o.Flags {
		if _, set := dev.FlagsSetBySplit[name]; o.Split && (set || name == "token") {
			return exit.UsageError(c, fmt.Sprintf("--split makes a cluster of its own on loopback, so it does not take --%s", name))
		}
	}
	if o.Dir, err = os.Getwd(); err != nil {
		return fmt.Errorf("cannot find the working directory: %w", err)
	}
	if o.CacheDir, err = os.UserCacheDir(); err != nil {
		return exit.Errorf("set HOME or XDG_CACHE_HOME", "cannot find a cache folder for the binary: %v", err)
	}
	o.CacheDir = filepath.Join(o.CacheDir, "holon-dev")
	o.ConfigFiles = []string{"holon.yaml", o.Flags["config"], program.Getenv(e.Env, "HOLON_CONFIG")}
	ctx, stop := cmdutil.CancelOnInterrupt(c.Context())
	defer stop()
	var log *slog.Logger
	if s != nil {
		if log, _, err = telemetry.NewLogger(e, s.Config.Log); err != nil {
			return err
		}
		o.InitialPlan = dev.NewStartupPlan(s)
	}
	o.Listen = func(addr string) (net.Listener, error) {
		if addr == o.InitialPlan.HTTP { // Like run, use the next port if the default port is in use.
			return (&ports.Opener{Settings: s, Ports: new(kernel.Ports), Log: log}).OpenPort(ctx, "http", addr)
		}
		return new(net.ListenConfig).Listen(ctx, "tcp", addr)
	}
	return dev.Run(ctx, o)
}
