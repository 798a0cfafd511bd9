package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

// renameHelp puts the program's name into the help of a command and of those below it.
func renameHelp(c *cobra.Command, name string) {
	c.Short, c.Long, c.Example = terminal.Rename(c.Short, name), terminal.Rename(c.Long, name), terminal.Rename(c.Example, name)
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = terminal.Rename(f.Usage, name) })
	for _, child := range c.Commands() {
		renameHelp(child, name)
	}
}

// verbatim is for commands that print what users have written, such as payloads, names and settings: nothing in their output is renamed.
func verbatim(e program.Environment, c *cobra.Command) *cobra.Command {
	c.SetOut(&terminal.Visible{To: e.Out})
	return c
}

// explain returns what to print of an error, under the program's name, and the exit code.
func explain(p program.Program, err error) (string, int) {
	line, code := exit.Explain(err)
	if rest, ok := strings.CutPrefix(line, "holon: "); ok {
		line = p.Name + ": " + strings.ReplaceAll(rest, "\nholon: config error", "\n"+p.Name+": config error")
	}
	return terminal.Rename(line, p.Name), code
}
