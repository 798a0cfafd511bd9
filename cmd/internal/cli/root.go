package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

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
	line, code := explain(e.Program, err)
	if _, newer := errors.AsType[*formats.NewerError](err); newer {
		line += " (this is release " + e.Program.Version + ")"
	}
	fmt.Fprintln(&terminal.Visible{To: e.Err}, configs.HideSecrets(line))
	return code
}

func newRoot(e program.Environment) *cobra.Command {
	root := &cobra.Command{
		Use:   e.Program.Name,
		Short: "run modules in one process, or split them over several nodes",
		Long: e.Program.Name + " runs the modules " + strings.Join(e.Program.Names(), ", ") + " in one process on embedded storage.\n" +
			"Start everything here with: holon run",
		SilenceErrors: true, SilenceUsage: true,
		Version: e.Program.Version,
		Args:    knownVerb,
		RunE:    func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	root.SetIn(e.In)
	root.SetOut(&terminal.Visible{To: e.Out, Program: e.Program.Name})
	root.SetErr(&terminal.Visible{To: e.Err, Program: e.Program.Name})
	root.SetFlagErrorFunc(flagError)
	root.AddCommand(
		newRun(e), newDev(e), of(e, "gateway", newChaos(e)), of(e, "gateway", of(e, "order", of(e, "user", newDemo(e)))), newDescribe(e), newMembers(e), newTop(e), newServices(e), newConsole(e), of(e, "registry", newWhyNotReady(e)), of(e, "registry", newRegistry(e)), of(e, "gateway", newExplain(e)), newDrain(e), newUndrain(e), newRestart(e), newMove(e), newConfig(e), of(e, "gateway", verbatim(e, newOpenAPI(e))), verbatim(e, newEvents(e)), newSchedules(e), of(e, "user", verbatim(e, newUser(e))), of(e, "user", verbatim(e, newAPIKey(e))), newToken(e), newCluster(e), of(e, "gateway", newRoutes(e)), of(e, "gateway", newRequests(e)), of(e, "gateway", newMeter(e)), newCanary(e), newBackup(e), newRestore(e), newCompact(e), newDB(e), newLogLevel(e), newHealth(e), newMCP(e), newNew(e), newMan(e.Program.Name), newVersion(e.Program), newFleetNode(e),
	)
	// Cobra adds these two when it runs; added now, their arguments are checked like everybody's.
	root.InitDefaultCompletionCmd()
	root.InitDefaultHelpCmd()
	for _, c := range root.Commands() {
		if c.Name() == "completion" {
			c.Args = knownVerb
		}
	}
	markUsage(root)
	renameHelp(root, e.Program.Name)
	return root
}

// group is a command that does nothing itself and has others below it.
func group(c *cobra.Command, below ...*cobra.Command) *cobra.Command {
	c.Args = knownVerb
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	c.AddCommand(below...)
	return c
}

// of hides a command, and has it say why it cannot work, where the program lacks the module that it asks.
func of(e program.Environment, module string, c *cobra.Command) *cobra.Command {
	if e.Program.Has(module) {
		return c
	}
	c.Hidden = true
	for _, one := range append(c.Commands(), c) {
		one.Args = nil
		one.RunE = func(c *cobra.Command, _ []string) error {
			return exit.Errorf("", "%s asks the module %s, which this program does not have (it has %s)", c.CommandPath(), module, strings.Join(e.Program.Names(), ", "))
		}
	}
	return c
}

// markUsage makes every refusal of arguments a usage error, whichever command it comes from.
func markUsage(c *cobra.Command) {
	if args := c.Args; args != nil {
		c.Args = func(c *cobra.Command, given []string) error {
			if err := args(c, given); err != nil {
				return exit.Misuse(c, err.Error())
			}
			return nil
		}
	}
	for _, child := range c.Commands() {
		markUsage(child)
	}
}

// synonyms are verbs of other programs, with the command that does the same here.
var synonyms = map[string]string{
	"start": "run", "serve": "run", "server": "run", "up": "run", "watch": "dev", "join": "run --join", "mv": "move", "relocate": "move",
	"stop": "drain --exit", "down": "drain --exit", "shutdown": "drain --exit",
	"status": "health", "ps": "members", "nodes": "members", "ls": "members", "modules": "services",
	"logs": "requests", "log": "requests", "reload": "routes reload", "users": "user", "keys": "apikey ls",
	"ui": "console", "web": "console", "dashboard": "console", "open": "console",
}

// knownVerb refuses a verb that a command does not have, with what was probably meant.
func knownVerb(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	var names []string
	for _, child := range c.Commands() {
		names = append(names, child.Name())
	}
	text := fmt.Sprintf("unknown command %q for %q", args[0], c.CommandPath())
	near := configs.Nearest(args[0], names)
	if verb, _, _ := strings.Cut(synonyms[args[0]], " "); !c.HasParent() && slices.Contains(names, verb) {
		near = synonyms[args[0]]
	}
	if near != "" {
		text += fmt.Sprintf("  (did you mean %s?)", near)
	}
	return errors.New(text)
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
	return exit.Misuse(c, text)
}
