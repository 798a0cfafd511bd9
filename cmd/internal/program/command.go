package program

import (
	"context"
	"flag"
	"io"
)

// Command is a program's own command. See cmd.Command for the fields.
type Command struct {
	Name, Args, Help string
	Flags            func(*flag.FlagSet)
	Run              func(context.Context, Session) error
}

// Session is what one run of a Command gets.
type Session struct {
	Args     []string
	In       io.Reader
	Out, Err io.Writer
	// Connect sets the variable that client points to, whose type is an interface of a module's contract.
	Connect func(client any) error
	// UsageError returns a usage error.
	UsageError func(message string) error
}
