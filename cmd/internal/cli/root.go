package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holon/cmd/internal/cli/accounts"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/cli/data"
	"holon/cmd/internal/cli/inspect"
	"holon/cmd/internal/cli/operate"
	"holon/cmd/internal/cli/start"
	"holon/cmd/internal/cli/tools"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs"
	"holon/modules"
	"holon/transport/formats"
)

// Run executes a command line and returns the exit code.
func Run(ctx context.Context, args []string, e program.Environment) int {
	if e.Program.Version == "" {
		e.Program.Version = program.BuiltVersion()
	}
	e.Program.Modules = modules.DropMissingOptionalNeeds(e.Program.Modules)
	root := newRoot(e)
	root.SetArgs(args)
	err := addOwn(root, e)
	if err == nil {
		err = root.ExecuteContext(ctx)
	}
	if err == nil {
		return exit.OK
	}
	line, code := cmdutil.ExplainError(e.Program, err)
	if _, newer := errors.AsType[*formats.NewerError](err); newer {
		line += " (this is release " + e.Program.Version + ")"
	}
	fmt.Fprintln(&terminal.SafeWriter{To: e.Err}, configs.HideSecrets(line))
	return code
}

func newRoot(e program.Environment) *cobra.Command {
	root := &cobra.Command{
		Use:   e.Program.Name,
		Short: "run modules in one process, or split them over several nodes",
		Long: e.Program.Name + " runs the modules " + strings.Join(e.Program.ModuleNames(), ", ") + " in one process on embedded storage.\n" +
			"Start everything here with: holon run",
		SilenceErrors: true, SilenceUsage: true,
		Version: e.Program.Version,
		Args:    cmdutil.RejectUnknownCommand,
		RunE:    func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	root.SetIn(e.In)
	root.SetOut(&terminal.SafeWriter{To: e.Out, Program: e.Program.Name})
	root.SetErr(&terminal.SafeWriter{To: e.Err, Program: e.Program.Name})
	root.SetFlagErrorFunc(flagError)
	root.AddCommand(
		start.NewRun(e), start.NewDev(e), of(e, "gateway", tools.NewChaos(e)), of(e, "gateway", of(e, "order", of(e, "user", start.NewDemo(e)))), inspect.NewDescribe(e), inspect.NewMembers(e), inspect.NewTop(e), inspect.NewServices(e), inspect.NewConsole(e), of(e, "registry", inspect.NewWhyNotReady(e)), of(e, "registry", inspect.NewRegistry(e)), of(e, "gateway", inspect.NewExplain(e)), operate.NewDrain(e), operate.NewUndrain(e), operate.NewRestart(e), operate.NewMove(e), operate.NewConfig(e), of(e, "gateway", cmdutil.Verbatim(e, tools.NewOpenAPI(e))), cmdutil.Verbatim(e, data.NewEvents(e)), data.NewSchedules(e), of(e, "user", cmdutil.Verbatim(e, accounts.NewUser(e))), of(e, "user", cmdutil.Verbatim(e, accounts.NewAPIKey(e))), operate.NewToken(e), operate.NewCluster(e), of(e, "gateway", operate.NewRoutes(e)), of(e, "gateway", inspect.NewRequests(e)), of(e, "gateway", inspect.NewMeter(e)), operate.NewCanary(e), data.NewBackup(e), data.NewRestore(e), data.NewCompact(e), data.NewDB(e), operate.NewLogLevel(e), inspect.NewHealth(e), tools.NewMCP(e, newRoot), start.NewNew(e), tools.NewMan(e.Program.Name), tools.NewVersion(e.Program), start.NewFleetNode(e),
	)
	// Cobra adds these two when it runs; added now, their arguments are checked like everybody's.
	root.InitDefaultCompletionCmd()
	root.InitDefaultHelpCmd()
	for _, c := range root.Commands() {
		if c.Name() == "completion" {
			c.Args = cmdutil.RejectUnknownCommand
		}
	}
	markUsage(root)
	renameHelp(root, e.Program.Name)
	return root
}

// of hides a command, and has it say why it cannot work, where the program lacks the module that it asks.
func of(e program.Environment, module string, c *cobra.Command) *cobra.Command {
	if e.Program.HasModule(module) {
		return c
	}
	c.Hidden = true
	for _, one := range append(c.Commands(), c) {
		one.Args = nil
		one.RunE = func(c *cobra.Command, _ []string) error {
			return exit.Errorf("", "%s asks the module %s, which this program does not have (it has %s)", c.CommandPath(), module, strings.Join(e.Program.ModuleNames(), ", "))
		}
	}
	return c
}

// markUsage makes every refusal of arguments a usage error, whichever command it comes from.
func markUsage(c *cobra.Command) {
	if args := c.Args; args != nil {
		c.Args = func(c *cobra.Command, given []string) error {
			if err := args(c, given); err != nil {
				return exit.UsageError(c, err.Error())
			}
			return nil
		}
	}
	for _, child := range c.Commands() {
		markUsage(child)
	}
}

// flagError adds what was probably meant to a flag that does not exist.
func flagError(c *cobra.Command, err error) error {
	text := err.Error()
	if missing, ok := errors.AsType[*pflag.NotExistError](err); ok {
		var names []string
		c.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
		if near := configs.Nearest(missing.GetSpecifiedName(), names); near != "" {
			text += fmt.Sprintf("  (did you mean --%s?)", near)
		}
	}
	return exit.UsageError(c, text)
}

// renameHelp puts the program's name into the help of a command and of those below it.
func renameHelp(c *cobra.Command, name string) {
	c.Short, c.Long, c.Example = terminal.ReplaceProgramName(c.Short, name), terminal.ReplaceProgramName(c.Long, name), terminal.ReplaceProgramName(c.Example, name)
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = terminal.ReplaceProgramName(f.Usage, name) })
	for _, child := range c.Commands() {
		renameHelp(child, name)
	}
}
