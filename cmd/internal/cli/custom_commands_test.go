package cli

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

func TestBuiltInCommandsAreListedForRenaming(t *testing.T) {
	t.Parallel()
	for _, c := range newRootCommand(program.CommandEnvironment{Program: testProgram}).Commands() {
		require.Contains(t, terminal.BuiltInCommands, c.Name(), "add it to terminal.BuiltInCommands")
	}
}

func TestInvalidCustomCommands(t *testing.T) {
	t.Parallel()
	run := func(context.Context, program.CommandInvocation) error { return nil }
	for says, custom := range map[string][]program.Command{
		`"" cannot be the name`:          {{Run: run}},
		`"ban [ID]" cannot be the name`:  {{Name: "ban [ID]", Run: run}},
		`two commands are named "a b"`:   {{Name: "a b", Run: run}, {Name: "a", Run: run}, {Name: "a b", Run: run}},
		`the command "empty" has no Run`: {{Name: "empty"}},
	} {
		var out bytes.Buffer
		require.Equal(t, exit.Failed, Run(t.Context(), []string{"version"}, program.CommandEnvironment{Program: program.Program{Commands: custom}, Out: &out, Err: &out}))
		require.Contains(t, out.String(), says)
	}
}

func TestArgsOfCustomCommands(t *testing.T) {
	t.Parallel()
	// Each digit is a number of arguments that is accepted.
	for usage, accepted := range map[string]string{"": "0", "A": "1", "A [B]": "12", "[A [B]]": "012", "A B...": "23", "A ...": "123", "[A...]": "0123"} {
		for n, digit := range "0123" {
			require.Equal(t, strings.ContainsRune(accepted, digit), cmdutil.ArgCountValidator(usage)(new(cobra.Command), make([]string, n)) == nil, "%q with %d", usage, n)
		}
	}
}

func FuzzArgsOfCustomCommands(f *testing.F) {
	f.Add("A [B...]", uint8(2))
	f.Fuzz(func(t *testing.T, usage string, n uint8) {
		_ = cmdutil.ArgCountValidator(usage)(new(cobra.Command), make([]string, n))
		if !strings.Contains(usage, "...") {
			require.NoError(t, cmdutil.ArgCountValidator(usage)(new(cobra.Command), strings.Fields(usage)))
		}
	})
}
