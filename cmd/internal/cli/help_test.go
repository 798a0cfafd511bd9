package cli

import (
	"bytes"
	"context"
	"flag"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/kernel"
)

// helpOf returns the output of a command line with --help.
func helpOf(t *testing.T, p program.Program, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	require.Equal(t, exit.OK, Run(t.Context(), append(args, "--help"), program.CommandEnvironment{Program: p, Out: &out, Err: &out}), out.String())
	return out.String()
}

// headings returns the headings of a help text, joined by commas.
func headings(help string) string {
	return strings.ReplaceAll(strings.Join(regexp.MustCompile(`(?m)^[A-Z][\w -]*:$`).FindAllString(help, -1), ", "), ":", "")
}

// teamProgram returns a program with a long name, and with commands of its own that have long texts.
func teamProgram() program.Program {
	p, words := testProgram, strings.Repeat("many words ", 25)
	p.Name = "warehouse-back-office"
	p.Commands = []program.Command{{
		Name: "article reindex", Args: "ID", Help: words + "\n" + words,
		Flags: func(f *flag.FlagSet) { f.String("reason", "", words) },
		Run:   func(context.Context, program.CommandInvocation) error { return nil },
	}}
	return p
}

// Every help fits the width and uses the program's name, and every top-level command has a heading.
func TestHelpOfEveryCommand(t *testing.T) {
	t.Parallel()
	holonCommand := regexp.MustCompile(`(^|[\s(])holon\s+(--|(` + strings.Join(terminal.BuiltInCommands, "|") + `)\b)`)
	for _, p := range []program.Program{testProgram, teamProgram()} {
		var out bytes.Buffer
		e := program.CommandEnvironment{Program: p, Out: &out, Err: &out}
		root := newRootCommand(e)
		require.NoError(t, addCustomCommands(root, e))
		for queue := []*cobra.Command{root}; len(queue) > 0; queue = append(queue[1:], queue[0].Commands()...) {
			c := queue[0]
			out.Reset()
			c.InitDefaultHelpFlag()
			require.NoError(t, c.Help())
			for line := range strings.SplitSeq(out.String(), "\n") {
				require.LessOrEqual(t, utf8.RuneCountInString(line), cmdutil.HelpWidth, "%s: %s", c.CommandPath(), line)
			}
			require.True(t, c.Parent() != root || root.ContainsGroup(c.GroupID), "%s has no heading", c.CommandPath())
			if p.Name != "holon" {
				require.NotRegexp(t, holonCommand, out.String())
			}
		}
	}
}

func TestHeadingsOfCommands(t *testing.T) {
	t.Parallel()
	help := helpOf(t, testProgram)
	require.Equal(t, "Usage, Start here, See what runs, Operate, Events and data, Accounts, Other tools, Flags", headings(help))
	require.Regexp(t, `Start here:\n  run .*\n  dev .*\n  new .*\n  get .*\n  demo .*\n\nSee what runs:\n  describe .*\n  top `, help)

	p := teamProgram()
	p.Modules = slices.DeleteFunc(slices.Clone(p.Modules), func(m kernel.Module) bool { return m.Name == "user" })
	require.Equal(t, "Usage, Start here, See what runs, Operate, Events and data, Other tools, Commands of "+p.Name+", Flags", headings(helpOf(t, p)))
}

func TestHelpShowsOnlyUsedFlags(t *testing.T) {
	t.Parallel()
	require.Regexp(t, `\nCommon flags:\n  -m, --modules (?s:.*)\nContinuous backup flags:\n +--backup-to `, helpOf(t, testProgram, "run"))
	require.Contains(t, helpOf(t, testProgram, "backup"), "  --stopped[=true|false] ", "a flag that is declared before those of the settings")
	for _, command := range []string{"dev", "openapi", "describe", "routes validate"} {
		help := helpOf(t, testProgram, append(strings.Fields(command), "--backup-keep=2h")...) // the hidden flag is accepted
		require.Contains(t, help, "--config file")
		require.NotContains(t, help, "--backup-keep")
	}
}

// A program that imports holon may use cobra too, so the order of the help must not depend on cobra's global switch.
func TestHelpOrderLeavesCobraSortingOn(t *testing.T) {
	t.Parallel()
	require.True(t, cobra.EnableCommandSorting)
	for command, order := range map[string]string{
		"--help": `(?s)\n  run .*\n  dev .*\n  version .*\n  completion .*\n  help `,
		"events": `(?s)\n  ls .*\n  show .*\n  drop `,
	} {
		var out strings.Builder
		require.Zero(t, Run(t.Context(), []string{command}, program.CommandEnvironment{Program: testProgram, Out: &out, Err: &out}))
		require.Regexp(t, order, out.String())
	}
}
