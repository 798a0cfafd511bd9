package cmdutil

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/settingtext"
)

// CommandGroup makes c a command that only holds subcommands. Without a subcommand, it prints its help.
func CommandGroup(c *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	c.Args = RejectUnknownCommand
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	AddSubcommands(c, subcommands...)
	return c
}

// RequireModules returns c. If the program lacks one of the modules, it hides c, and makes c and its subcommands fail with the reason.
func RequireModules(e program.CommandEnvironment, c *cobra.Command, modules ...string) *cobra.Command {
	missing := slices.DeleteFunc(modules, e.Program.HasModule)
	if len(missing) == 0 {
		return c
	}
	return Disable(c, fmt.Sprintf("needs the module %s, which this program does not have (it has %s)", missing[0], strings.Join(e.Program.ModuleNames(), ", ")))
}

// Disable hides a command and its subcommands, and makes them fail. The error is the command's name, followed by reason.
func Disable(c *cobra.Command, reason string) *cobra.Command {
	c.Hidden = true
	for _, disabled := range append(c.Commands(), c) {
		disabled.Args = nil
		disabled.RunE = func(c *cobra.Command, _ []string) error { return exit.Errorf("", "%s %s", c.CommandPath(), reason) }
	}
	return c
}

// commandSynonyms maps command names that are common in other programs to their equivalent here.
var commandSynonyms = map[string]string{
	"start": "run", "serve": "run", "server": "run", "up": "run", "watch": "dev", "join": "run --join", "mv": "move", "relocate": "move",
	"stop": "drain --exit", "down": "drain --exit", "shutdown": "drain --exit",
	"status": "health", "ps": "members", "nodes": "members", "ls": "members", "modules": "services",
	"logs": "requests", "log": "requests", "reload": "routes reload", "users": "user", "keys": "apikey ls",
	"ui": "console", "web": "console", "dashboard": "console", "open": "console",
}

// RejectUnknownCommand validates the arguments of a command that only holds subcommands. It rejects an unknown subcommand, and
// suggests a similar name.
func RejectUnknownCommand(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	var names []string
	for _, child := range c.Commands() {
		names = append(names, child.Name())
	}
	text := fmt.Sprintf("unknown command %q for %q", args[0], c.CommandPath())
	near := settingtext.Nearest(args[0], names)
	if command, _, _ := strings.Cut(commandSynonyms[args[0]], " "); !c.HasParent() && slices.Contains(names, command) {
		near = commandSynonyms[args[0]]
	}
	if near != "" {
		text += fmt.Sprintf("  (did you mean %s?)", near)
	}
	return errors.New(text)
}

// ArgsFromUsage checks the number of a command's arguments against its usage line, up to the first flag in that line.
func ArgsFromUsage(c *cobra.Command, args []string) error {
	usage, _, _ := strings.Cut(strings.TrimPrefix(c.Use, c.Name()), " -")
	return ArgCountValidator(usage)(c, args)
}

// ArgCountValidator returns a validator that checks the number of a command's arguments against a usage text. For example, "FROM [TO...]"
// requires at least one argument.
func ArgCountValidator(usage string) cobra.PositionalArgs {
	names := strings.Fields(usage)
	required, _, _ := strings.Cut(usage, "[")
	needed := slices.DeleteFunc(strings.Fields(required), func(name string) bool { return name == "..." })
	return func(c *cobra.Command, args []string) error {
		switch {
		case len(args) < len(needed):
			return fmt.Errorf("%s needs the argument %s", c.CommandPath(), strings.TrimSuffix(needed[len(args)], "..."))
		case len(args) > len(names) && !strings.Contains(usage, "..."):
			return fmt.Errorf("unexpected argument %q for %q", args[len(names)], c.CommandPath())
		}
		return nil
	}
}

// WithVerbatimOutput makes the command c print the word "holon" unchanged, and returns c. Control characters are still escaped.
//
// By default, "holon" in the output is replaced with the program's name. That would corrupt user data such as payloads, names and
// settings.
func WithVerbatimOutput(e program.CommandEnvironment, c *cobra.Command) *cobra.Command {
	c.SetOut(&terminal.SafeWriter{To: e.Out})
	return c
}

// ExplainError converts an error into the message for the user and the process's exit code. The message uses the program's name
// instead of "holon".
func ExplainError(p program.Program, err error) (string, int) {
	message, code := exit.MessageAndCode(err)
	if text, ok := strings.CutPrefix(message, "holon: "); ok {
		message = p.Name + ": " + strings.ReplaceAll(text, "\nholon: config error", "\n"+p.Name+": config error")
	}
	return terminal.ReplaceProgramName(message, p.CommandName()), code
}
