package core_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/status"
)

var spellingsOfOneAddress = []string{
	"j\u00f6rg@m\u00fcller.example", "jo\u0308rg@mu\u0308ller.example", "j\u00f6rg@xn--mller-kva.example", "JO\u0308RG@XN--MLLER-KVA.example",
	"j\u00f6rg@mu\u0308ller.example",
}

// insertAccount adds an account as an earlier release would: without a check for other spellings. Its password is its ID.
func insertAccount(t *testing.T, s core.Stores, id, email string) {
	t.Helper()
	require.NoError(t, s.Accounts.Update(t.Context(), func(ctx context.Context, db core.AccountTables) error {
		return db.Accounts.Insert(ctx, core.Account{ID: id, Name: id, Email: email, PasswordHash: hashWithCost(id, 64, 1, 1, 32), Version: 1})
	}))
}

func TestAddressInAnySpelling(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	u := start(t, s, newClock(), sessionSettings)
	insertAccount(t, s, "eve", "eve@example.com")
	for _, stored := range spellingsOfOneAddress {
		insertAccount(t, s, "first", stored)
		for _, typed := range spellingsOfOneAddress {
			require.Equal(t, core.CanonicalEmail(stored), core.CanonicalEmail(typed))
			require.True(t, core.IsSameMailbox(stored, typed))
			session, err := u.Login(t.Context(), user.LoginRequest{Email: typed, Password: "first"})
			require.NoError(t, err, "%+q signs in as %+q", stored, typed)
			require.Equal(t, "first", session.UserID)
			_, err = u.Register(t.Context(), user.RegisterRequest{Name: "Eve", Email: typed, Password: "correct horse"})
			modulestest.Refused(t, err, status.Conflict, "email_taken")
			_, err = u.Update(asUser(t, "eve"), user.UpdateRequest{ID: "eve", Email: &typed})
			modulestest.Refused(t, err, status.Conflict, "email_taken")
		}
		_, err := u.Delete(asUser(t, "first"), user.DeleteRequest{ID: "first"})
		require.NoError(t, err)
	}
}

func TestOlderAccountsKeepTheirAddresses(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	u := start(t, s, newClock(), sessionSettings)
	addresses := append([]string{"ada\u200b@example.com", "ada@under_score.example"}, spellingsOfOneAddress...)
	for i, email := range addresses {
		insertAccount(t, s, fmt.Sprint(i), email)
	}
	for i, email := range addresses {
		id := fmt.Sprint(i)
		session, err := u.Login(t.Context(), user.LoginRequest{Email: email, Password: id})
		require.NoError(t, err)
		require.Equal(t, id, session.UserID)
		renamed, err := u.Update(asUser(t, id), user.UpdateRequest{ID: id, Name: new("Ada"), Email: &email})
		require.NoError(t, err)
		require.Equal(t, email, renamed.Email)
	}
}
