package cmd

import (
	"context"
	"flag"
	"io"

	"holon/cmd/internal/program"
)

// Command is a command of your own, beside run, backup and the others. It appears in the help, the man pages and the shell completion.
// If a built-in command has the same name, yours replaces it.
type Command struct {
	// Name is what the user types: "reindex", or "article reindex" for a command in a group.
	Name string
	// Args names the arguments for the help, and says how many there may be: "EMAIL", "FROM [TO]" or "FILE...". Empty means none.
	Args string
	// Help says what the command does. The list of commands shows its first line.
	Help string
	// Flags defines the command's flags. It may be nil. It runs at every start of the program, whatever the command.
	Flags func(*flag.FlagSet)
	// Run does the work. Ctrl-C cancels ctx. If Run returns an error, the program prints it and exits with 1.
	Run func(ctx context.Context, in *Invocation) error
}

// Invocation is one run of a Command.
type Invocation struct {
	// Args are the arguments, without the flags.
	Args []string
	// Stdin, Stdout and Stderr are those of the process. On a terminal, control characters in the output are escaped.
	Stdin          io.Reader
	Stdout, Stderr io.Writer

	session program.Session
}

// UsageError returns an error for a wrong argument or flag. The program prints it, points to the command's help and exits with 64.
func (in *Invocation) UsageError(message string) error { return in.session.UsageError(message) }

// Client finds a running node and returns the client of one of the program's modules. S is any interface of the module's contract:
//
//	articles, err := cmd.Client[article.Service](in)
//
// The module may run on any node of the cluster. Calls come from the caller "node", so only methods that list that caller accept them.
// They need the token in the node's data dir, and the node writes them to its audit log.
func Client[S any](in *Invocation) (client S, err error) {
	err = in.session.Connect(&client)
	return client, err
}

func (c Command) toInternal() program.Command {
	out := program.Command{Name: c.Name, Args: c.Args, Help: c.Help, Flags: c.Flags}
	if c.Run != nil {
		out.Run = func(ctx context.Context, s program.Session) error {
			return c.Run(ctx, &Invocation{Args: s.Args, Stdin: s.In, Stdout: s.Out, Stderr: s.Err, session: s})
		}
	}
	return out
}
