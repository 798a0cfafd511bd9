package mail_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"shop/modules/mail"
	"shop/modules/note"
	"shop/modules/note/notefx"
)

type mailbox chan string

func (m mailbox) Write(message []byte) (int, error) {
	m <- string(message)
	return len(message), nil
}

func TestNewNoteIsMailed(t *testing.T) {
	for _, mode := range modulestest.Modes() {
		t.Run(mode.Name, func(t *testing.T) {
			sent := make(mailbox, 10)
			n := modulestest.Start(t, mode, []modules.Module{notefx.Module(), mail.Module(sent)})
			_, err := modulestest.Client[note.Service](n, "note", contract.Gateway).Add(t.Context(), note.AddRequest{Name: "first"})
			require.NoError(t, err)
			n.AwaitEvents(t)
			require.Len(t, sent, 1)
			require.Equal(t, "note 1: first\n", <-sent)
		})
	}
}
