package user_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/transport/contract"
)

// TestImportFindsConflicts runs on both databases, because each has its own query for the conflicts of an import.
func TestImportFindsConflicts(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, n *modulestest.Node) {
		ada := register(t, n, "ada@m\u00fcller.example")
		reply, err := modulestest.Client[user.Importer](n, "user", contract.Node).ImportAccounts(t.Context(), user.ImportRequest{Accounts: []user.ImportedAccount{
			{Email: "bob@example.com"}, {Email: "ADA@xn--mller-kva.example"}, {ID: ada.ID, Email: "eve@example.com"},
		}})
		require.NoError(t, err)
		require.Equal(t, user.ImportReply{Created: 1, Existing: 1, Refused: map[int]string{2: "the id " + ada.ID + " belongs to an account with another address"}}, reply)
	}, modulestest.AlsoOnPostgres())
}
