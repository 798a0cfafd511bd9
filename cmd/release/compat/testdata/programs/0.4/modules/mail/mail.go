// Package mail sends a message for each new note.
package mail

import (
	"context"
	"fmt"
	"io"

	"holon/modules"
	"holon/transport/contract"
	"shop/modules/note"
)

// Module declares the module, which writes its messages to out.
func Module(out io.Writer) modules.Module {
	return modules.New(contract.Contract{Module: "mail", Major: 1}, func() *sender { return &sender{out} },
		modules.Job(note.WasAdded, (*sender).send))
}

type sender struct{ out io.Writer }

func (s *sender) send(_ context.Context, n note.Note) error {
	_, err := fmt.Fprintf(s.out, "note %d: %s\n", n.ID, n.Name)
	return err
}
