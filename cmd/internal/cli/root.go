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
	"holon/configs/runtime/redact"
	"holon/configs/runtime/settingtext"
	"holon/transport/runtime/formats"
)

// Run executes a command line and returns the exit code.
func Run(ctx context.Context, args []string, e program.CommandEnvironment) int {
	e.Program = e.Program.Completed()
	root := newRootCommand(e)
	root.SetArgs(args)
	err := addCustomCommands(root, e)
	if err == nil {
		err = root.ExecuteContext(ctx)
	}
	if err == nil {
		return exit.OK
	}
	message, code := cmdutil.ExplainError(e.Program, err)
	if _, newer := errors.AsType[*formats.NewerError](err); newer {
		message += " (this is release " + e.Program.Version + ")"
	}
	fmt.Fprintln(&terminal.SafeWriter{To: e.Err}, redact.Secrets(message))
	return code
}

// newRootCommand builds the tree of all built-in commands.
func newRootCommand(e program.CommandEnvironment) *cobra.Command {
	root := &cobra.Command{
		Use:   e.Program.Name,
		Short: "run modules in one process, or split them over several nodes",
		Long: e.Program.Name + " runs the modules " + strings.Join(e.Program.ModuleNames(), ", ") + " in one process on embedded storage.\n\n" +
			"Start everything here with: holon run",
		SilenceErrors: true, SilenceUsage: true,
		Version: e.Program.Version,
		Args:    cmdutil.RejectUnknownCommand,
		RunE:    func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	root.SetIn(e.In)
	root.SetOut(&terminal.SafeWriter{To: e.Out, Program: e.Program.Name})
	root.SetErr(&terminal.SafeWriter{To: e.Err, Program: e.Program.Name})
	root.SetFlagErrorFunc(flagErrorWithSuggestion)
	root.SetHelpFunc(cmdutil.PrintHelp)
	addCommandsUnderHeading(root, "Start here", start.Commands(e)...)
	addCommandsUnderHeading(root, "See what runs", inspect.Commands(e)...)
	addCommandsUnderHeading(root, "Operate", operate.Commands(e)...)
	addCommandsUnderHeading(root, "Events and data", data.Commands(e)...)
	addCommandsUnderHeading(root, "Accounts", accounts.Commands(e)...)
	// Add the commands "completion" and "help" now, so that they get a heading and argument checks. Cobra would add them only when it
	// executes.
	root.InitDefaultCompletionCmd()
	root.InitDefaultHelpCmd()
	completion, help := findSubcommand(root, "completion"), findSubcommand(root, "help")
	completion.Short, completion.Args = "print the completion script for a shell", cmdutil.RejectUnknownCommand
	help.Short = "show the help of a command"
	root.RemoveCommand(completion, help)
	addCommandsUnderHeading(root, "Other tools", append(tools.Commands(e, newRootCommand), completion, help)...)
	addCommandsUnderHeading(root, customCommandsHeading(root))
	wrapArgErrorsAsUsage(root)
	replaceProgramNameInHelp(root, e.Program.Name)
	return root
}

// addCommandsUnderHeading adds commands to the root, and lists them in its help under a heading. The title is also the ID of cobra's group.
func addCommandsUnderHeading(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, c := range commands {
		c.GroupID = title
	}
	cmdutil.AddSubcommands(root, commands...)
}

// wrapArgErrorsAsUsage turns invalid arguments into a usage error, for c and all its subcommands.
func wrapArgErrorsAsUsage(c *cobra.Command) {
	if args := c.Args; args != nil {
		c.Args = func(c *cobra.Command, given []string) error {
			if err := args(c, given); err != nil {
				return exit.UsageError(c, err.Error())
			}
			return nil
		}
	}
	for _, child := range c.Commands() {
		wrapArgErrorsAsUsage(child)
	}
}

// flagErrorWithSuggestion turns a flag error into a usage error. For an unknown flag, it suggests the most similar one.
func flagErrorWithSuggestion(c *cobra.Command, err error) error {
	if words := c.Flags().Args(); c.HasSubCommands() && len(words) > 0 { // the flag may be right for the command that was meant
		if unknownCommand := c.ValidateArgs(words); unknownCommand != nil {
			return unknownCommand
		}
	}
	text := err.Error()
	if missing, ok := errors.AsType[*pflag.NotExistError](err); ok {
		var names []string
		c.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
		if near := settingtext.Nearest(missing.GetSpecifiedName(), names); near != "" {
			text += fmt.Sprintf("  (did you mean --%s?)", near)
		}
	}
	return exit.UsageError(c, text)
}

// replaceProgramNameInHelp rewrites the help of c and its subcommands to use the program's name. For example, "holon run" becomes
// "shop run".
func replaceProgramNameInHelp(c *cobra.Command, name string) {
	c.Short, c.Long, c.Example = terminal.ReplaceProgramName(c.Short, name), terminal.ReplaceProgramName(c.Long, name), terminal.ReplaceProgramName(c.Example, name)
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = terminal.ReplaceProgramName(f.Usage, name) })
	for _, child := range c.Commands() {
		replaceProgramNameInHelp(child, name)
	}
}
