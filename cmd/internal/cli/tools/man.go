package tools

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
)

func newManPagesCommand(name string) *cobra.Command {
	return &cobra.Command{
		Use: "man DIR", Short: "write a man page for each command into a folder", Args: cmdutil.ArgsFromUsage,
		Example: "  holon man man1 && man -l man1/" + name + "-backup.1",
		RunE: func(c *cobra.Command, args []string) error {
			if err := writeManPages(c.Root(), args[0]); err != nil {
				return fmt.Errorf("cannot write the man pages: %w", err)
			}
			return nil
		},
	}
}

// writeManPages writes a page for c and for each visible subcommand into dir, which it creates if needed. The pages contain no date,
// so they are reproducible.
func writeManPages(c *cobra.Command, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, manPageName(c)+".1"), manPage(c), 0o644); err != nil {
		return err
	}
	for _, child := range visibleSubcommands(c) {
		if err := writeManPages(child, dir); err != nil {
			return err
		}
	}
	return nil
}

func visibleSubcommands(c *cobra.Command) []*cobra.Command {
	cmdutil.SortSubcommandsForHelp(c)
	return slices.DeleteFunc(slices.Clone(c.Commands()), func(child *cobra.Command) bool { return !child.IsAvailableCommand() })
}

// manPageName returns the name of a command's page, such as holon-events-ls.
func manPageName(c *cobra.Command) string { return strings.ReplaceAll(c.CommandPath(), " ", "-") }

// manPage returns a command's page in roff format. It has the same headings and flags as the help.
func manPage(c *cobra.Command) []byte {
	c.InitDefaultHelpFlag() // Cobra adds --help and --version only to the command that runs.
	c.InitDefaultVersionFlag()
	var b bytes.Buffer
	section := func(title string) { fmt.Fprintf(&b, ".SH %s\n", title) }
	entry := func(term, text string) { fmt.Fprintf(&b, ".TP\n.B %s\n%s\n", escapeRoff(term), escapeRoff(text)) }

	fmt.Fprintf(&b, ".TH %s 1 \"\" \"%s %s\"\n", strings.ToUpper(manPageName(c)), c.Root().Name(), c.Root().Version)
	section("NAME")
	fmt.Fprintf(&b, "%s \\- %s\n", escapeRoff(manPageName(c)), escapeRoff(c.Short))
	section("SYNOPSIS")
	fmt.Fprintf(&b, ".B %s\n", escapeRoff(c.UseLine()))
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(&b, ".br\n.B %s COMMAND\n", escapeRoff(c.CommandPath()))
	}
	if c.Long != "" {
		section("DESCRIPTION")
		fmt.Fprintln(&b, escapeRoff(c.Long))
	}
	if children := visibleSubcommands(c); len(children) > 0 {
		section("COMMANDS")
		for i, child := range children {
			if child.GroupID != "" && (i == 0 || child.GroupID != children[i-1].GroupID) {
				fmt.Fprintf(&b, ".SS %s\n", escapeRoff(child.GroupID))
			}
			entry(manPageName(child)+"(1)", child.Short)
		}
	}
	section("OPTIONS")
	for _, s := range cmdutil.FlagSections(c) {
		if s.Title != "Flags" {
			fmt.Fprintf(&b, ".SS %s\n", s.Title)
		}
		for line := range strings.Lines(s.Flags.FlagUsages()) {
			term, text, _ := strings.Cut(strings.TrimSpace(line), "   ") // pflag separates its columns with three spaces or more.
			entry(term, strings.TrimSpace(text))
		}
	}
	if c.Example != "" {
		section("EXAMPLES")
		fmt.Fprintf(&b, ".EX\n%s\n.EE\n", escapeRoff(c.Example))
	}
	if c.HasParent() {
		section("SEE ALSO")
		fmt.Fprintf(&b, ".BR %s (1)\n", escapeRoff(manPageName(c.Parent())))
	}
	return b.Bytes()
}

// roffEscapes escapes text for a man page. It covers roff's control characters, and characters that roff would print as lookalikes
// which do not work in a shell.
var roffEscapes = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "^", `\(ha`, "~", `\(ti`, "\n.", "\n\\&.")

func escapeRoff(text string) string { return strings.TrimPrefix(roffEscapes.Replace("\n"+text), "\n") }
