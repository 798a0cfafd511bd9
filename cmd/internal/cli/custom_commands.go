package cli

import (
	"context"
	"errors"
	"flag"
	"io"
	"log/slog"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/status"
)

// customCommandsHeading returns the heading under which the help lists the program's own commands.
func customCommandsHeading(root *cobra.Command) string { return "Commands of " + root.Name() }

// validCommandName matches the name of a custom command: one or more words, such as "reindex" or "article reindex".
var validCommandName = regexp.MustCompile(`^\w[\w:.-]*( \w[\w:.-]*)*$`)

// addCustomCommands adds the commands that the program's author has defined in cmd.Program.Commands. A custom command replaces a
// built-in command of the same name. So a program keeps working when a holon release adds a command.
func addCustomCommands(root *cobra.Command, e program.CommandEnvironment) error {
	// Sorting puts a command before its subcommands.
	commands := slices.SortedFunc(slices.Values(e.Program.Commands), func(a, b program.Command) int { return strings.Compare(a.Name, b.Name) })
	for i, custom := range commands {
		switch {
		case !validCommandName.MatchString(custom.Name):
			return exit.Errorf(`in its cmd.Command, give it a Name such as "reindex" or "article reindex", and put its arguments into Args`,
				"%q cannot be the name of a command", custom.Name)
		case i > 0 && commands[i-1].Name == custom.Name:
			return exit.Errorf("rename one of them in cmd.Commands or cmd.Program.Commands", "two commands are named %q", custom.Name)
		case custom.Run == nil:
			return exit.Errorf("set it in its cmd.Command", "the command %q has no Run", custom.Name)
		}
		parent, path := root, strings.Fields(custom.Name)
		for _, name := range path[:len(path)-1] {
			parent = findOrAddCommandGroup(parent, name)
		}
		c := newCustomCommand(e, custom, path[len(path)-1])
		if addOrReplaceCommand(parent, c); custom.Name == "help" {
			root.SetHelpCommand(c)
		}
	}
	return nil
}

// findOrAddCommandGroup returns parent's subcommand with this name. If that subcommand is missing or hidden, it is replaced by a new command
// that only holds subcommands.
func findOrAddCommandGroup(parent *cobra.Command, name string) *cobra.Command {
	if c := findSubcommand(parent, name); c != nil && !c.Hidden {
		return c
	}
	c := cmdutil.CommandGroup(&cobra.Command{Use: name, Short: "commands for " + name})
	wrapArgErrorsAsUsage(c)
	addOrReplaceCommand(parent, c)
	return c
}

// findSubcommand returns the direct subcommand with this name, or nil.
func findSubcommand(parent *cobra.Command, name string) *cobra.Command {
	for _, c := range parent.Commands() {
		if c.Name() == name {
			return c
		}
	}
	return nil
}

// addOrReplaceCommand adds a custom command to parent, and removes any command with the same name.
func addOrReplaceCommand(parent, c *cobra.Command) {
	if old := findSubcommand(parent, c.Name()); old != nil {
		parent.RemoveCommand(old)
	}
	if !parent.HasParent() {
		c.GroupID = customCommandsHeading(parent)
	}
	cmdutil.AddSubcommands(parent, c)
}

// newCustomCommand builds the cobra command for a command that the program's author has defined. name is the last word of the command,
// such as "reindex" for "article reindex".
func newCustomCommand(e program.CommandEnvironment, custom program.Command, name string) *cobra.Command {
	help := strings.TrimSpace(custom.Help)
	short, _, _ := strings.Cut(help, "\n")
	connector := newModuleClientConnector(e)
	tenant := tenantFlags{value: kernel.ProgramTenants(e.Program.Modules).Value}
	c := &cobra.Command{
		Use: strings.TrimSpace(name + " " + custom.Args), Short: short, Long: help, Args: cmdutil.ArgCountValidator(custom.Args),
		RunE: func(c *cobra.Command, args []string) error {
			ctx, stop := cmdutil.CancelOnInterrupt(c.Context())
			defer stop()
			ctx, err := tenant.apply(ctx)
			if err != nil {
				return exit.UsageError(c, err.Error())
			}
			return addHintToCallError(custom.Run(ctx, program.CommandInvocation{
				Args: args, In: e.In, Out: escapeIfTerminal(e.Out), Err: escapeIfTerminal(e.Err),
				Connect:    func(client any) error { return connector.connect(ctx, client) },
				UsageError: func(message string) error { return exit.UsageError(c, message) },
			}))
		},
	}
	if custom.Flags != nil {
		flags := flag.NewFlagSet(custom.Name, flag.ContinueOnError)
		custom.Flags(flags)
		c.Flags().AddGoFlagSet(flags)
	}
	if c.Flags().ShorthandLookup("h") != nil && c.Flags().Lookup("help") == nil { // Cobra's own --help would also register -h, and panic.
		c.Flags().Bool("help", false, "help for "+name)
	}
	tenant.addTo(c)
	connector.flagHolder.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && c.Flags().Lookup(f.Name) == nil {
			f.Annotations = nil // Drop the rule that --admin and --node exclude each other: the program may define one of them itself.
			c.Flags().AddFlag(f)
		}
	})
	wrapArgErrorsAsUsage(c)
	return cmdutil.WithVerbatimOutput(e, c)
}

// escapeIfTerminal escapes control characters if w is a terminal. Files and pipes get the exact bytes, since a command may write CSV
// or an archive.
func escapeIfTerminal(w io.Writer) io.Writer {
	if terminal.IsTerminal(w) {
		return &terminal.SafeWriter{To: w}
	}
	return w
}

// addHintToCallError adds advice for the user to the error of a module call. It returns other errors unchanged.
func addHintToCallError(err error) error {
	failure, ok := errors.AsType[*status.Error](err)
	if !ok || failure == nil {
		return err
	}
	next := failure.Details[status.DetailHint]
	switch {
	case failure.Reason == "caller_not_allowed":
		next = "commands call as node: add it to the method's callers in the contract, as in //holon:callers=gateway,node"
	case failure.Code == status.Internal && next == "":
		next = "the log of the module's node has the cause"
	}
	return &exit.Error{Code: exit.Failed, Text: err.Error(), Next: next}
}

// moduleClientConnector provides module clients to a custom command. The clients send their calls through the admin port of a running node.
type moduleClientConnector struct {
	env    program.CommandEnvironment
	finder cmdutil.NodeFinder
	// flagHolder is a command that never runs, and only holds the flags that select a node, such as --admin.
	//
	// These flags are kept apart from the custom command's own flags. Otherwise a custom flag such as --name would be read as the node
	// setting of the same name.
	flagHolder cobra.Command
}

func newModuleClientConnector(e program.CommandEnvironment) *moduleClientConnector {
	c := &moduleClientConnector{env: e, finder: cmdutil.NodeFinder{AnyNode: true}}
	c.finder.AddFlags(&c.flagHolder)
	return c
}

// connect finds a running node, and creates a module client that sends its calls through that node. The result is stored in *client,
// so the argument must be a pointer to a variable of the client's interface type.
func (c *moduleClientConnector) connect(ctx context.Context, client any) error {
	calls, err := dispatch.New(dispatch.Params{Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	if err != nil {
		return err
	}
	if !c.env.Program.NewClient(calls, contract.Node, client) {
		return exit.Errorf("pass cmd.Client an interface from the contract of one of the program's modules",
			"no module has a client that is a %v", reflect.TypeOf(client).Elem())
	}
	command := c.flagHolder // Use a copy, because a command may connect from several goroutines.
	command.SetContext(ctx)
	node, err := c.finder.Find(&command, c.env, c.finder.AnyNode)
	if err != nil {
		return err
	}
	calls.Forward(node.CallMethod)
	return nil
}
