package cmd

import (
	"context"
	"flag"
	"io"
	"slices"

	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/runtime/kernel"
)

// Command is a custom command, in addition to built-in ones such as run and backup. It appears in the help, the man pages and the
// shell completion. It replaces a built-in command of the same name, so that a new release of holon can add commands without breaking
// a program. The program then loses that built-in command.
//
// A command may join a built-in group, as "user export" does. The help lists a program's commands under a heading of their own, and wraps
// lines at 100 columns.
//
// # Flags
//
// The function in Flags defines flags with package flag:
//
//	Flags: func(f *flag.FlagSet) { f.StringVar(&reason, "reason", "", "what the author is told") },
//
// Users write such a flag as --reason, and a flag of one letter as -r. A flag named node, admin, data-dir or config replaces the built-in
// flag of that name.
//
// In a program with modules.Tenant, the flags --tenant ID, --all-tenants and --no-tenant give Run a context from ContextValue.With, All
// or None. A command that defines one of the first two flags gets none of the three.
type Command struct {
	// Name is what the user types: "reindex", or "article reindex" for a command in a group.
	Name string
	// Args names the arguments in the help, and determines how many are allowed: "EMAIL", "FROM [TO]" or "FILE...". Empty means none.
	Args string
	// Help describes the command. The list of commands shows its first line.
	Help string
	// Flags defines the command's flags, and may be nil. The function is called at every start of the program, even if the user runs
	// another command.
	Flags func(*flag.FlagSet)
	// Run executes the command. Ctrl-C cancels ctx. If Run returns an error, the program prints it with its hint and exits with 1.
	Run func(ctx context.Context, in *Invocation) error
}

// Commands is a part for modules.New. It adds commands to each program that includes the module.
func Commands(commands ...Command) modules.Option {
	return func(m kernel.Module) kernel.Module {
		for _, c := range commands {
			m.Commands = append(slices.Clip(m.Commands), c)
		}
		return m
	}
}

// Invocation holds the arguments and streams of one run of a [Command].
type Invocation struct {
	// Args are the arguments, without the flags.
	Args []string
	// Stdin, Stdout and Stderr are the standard streams of the process. On a terminal, control characters in the output are escaped.
	Stdin          io.Reader
	Stdout, Stderr io.Writer

	session program.CommandInvocation
}

// UsageError returns an error for a wrong argument or flag. If Run returns it, the program prints it, refers to the command's help and
// exits with 64.
func (in *Invocation) UsageError(message string) error { return in.session.UsageError(message) }

// Client finds a running node, and returns a client for one of the program's modules. S is any interface of the module's contract:
//
//	articles, err := cmd.Client[article.Service](in)
//
// The module may run on any node of the cluster. A method accepts these calls only if its contract lists "node" among the allowed
// callers, and the calls have no user. A call may take 10 minutes, and its request may have 4 MiB. Errors keep their code, reason and
// details, so errors.Is works.
//
// The operator must be able to read the admin token in the node's data dir. The console and MCP cannot make these calls. The node's audit
// log records the method, the outcome and who called, but not the request.
//
// A command that does not call Client needs no running node.
func Client[S any](in *Invocation) (client S, err error) {
	err = in.session.Connect(&client)
	return client, err
}

func (c Command) toInternal() program.Command {
	out := program.Command{Name: c.Name, Args: c.Args, Help: c.Help, Flags: c.Flags}
	if c.Run != nil {
		out.Run = func(ctx context.Context, s program.CommandInvocation) error {
			return c.Run(ctx, &Invocation{Args: s.Args, Stdin: s.In, Stdout: s.Out, Stderr: s.Err, session: s})
		}
	}
	return out
}
