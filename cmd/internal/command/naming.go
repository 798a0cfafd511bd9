package command

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holon/cmd/internal/exit"
	"holon/cmd/internal/program"
	"holon/cmd/internal/text"
)

// renameHelp puts the program's name into the help of a command and of those below it.
func renameHelp(c *cobra.Command, name string) {
	c.Short, c.Long, c.Example = text.Rename(c.Short, name), text.Rename(c.Long, name), text.Rename(c.Example, name)
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = text.Rename(f.Usage, name) })
	for _, child := range c.Commands() {
		renameHelp(child, name)
	}
}

// verbatim is for commands that print what users have written, such as payloads, names and settings: nothing in their output is renamed.
func verbatim(e program.Environment, c *cobra.Command) *cobra.Command {
	c.SetOut(&text.Visible{To: e.Out})
	return c
}

// explain returns what to print of an error, under the program's name, and the exit code.
func explain(p program.Program, err error) (string, int) {
	line, code := exit.Explain(err)
	if rest, ok := strings.CutPrefix(line, "holon: "); ok {
		line = p.Name + ": " + strings.ReplaceAll(rest, "\nholon: config error", "\n"+p.Name+": config error")
	}
	return text.Rename(line, p.Name), code
}
