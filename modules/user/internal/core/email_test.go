package core_test

import (
	"context"
	"fmt"
	"testing"
	"time"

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

func TestUnusualDomainIsStoredInPunycode(t *testing.T) {
	t.Parallel()
	u := start(t, openStore(t), newClock(), sessionSettings)
	for typed, stored := range map[string]string{
		"Eve@\uff45xample.com": "Eve@example.com", "x@example\u3002com": "x@example.com", "y@xn--mller-kva.\u00f6.example": "y@xn--mller-kva.xn--nda.example",
		"Max@M\u00fcller.example": "Max@M\u00fcller.example",
	} {
		created, err := u.Register(t.Context(), user.RegisterRequest{Name: "Eve", Email: typed, Password: "correct horse"})
		require.NoError(t, err)
		require.Equal(t, stored, created.Email)
		_, err = u.Login(t.Context(), user.LoginRequest{Email: typed, Password: "correct horse"})
		require.NoError(t, err)
	}
}

func TestSpellingsGiveNoFurtherGuesses(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	u := start(t, s, newClock(), core.Settings{TokenTTL: time.Hour, MaxWrongAttempts: 1})
	insertAccount(t, s, "owner", spellingsOfOneAddress[0])
	insertAccount(t, s, "twin", spellingsOfOneAddress[1])
	login := func(spelling int, password, client string) error {
		_, err := u.Login(t.Context(), user.LoginRequest{Email: spellingsOfOneAddress[spelling], Password: password, Client: client})
		return err
	}
	require.NoError(t, login(1, "twin", "192.0.2.1"))
	modulestest.Refused(t, login(2, "a guess", "192.0.2.2"), status.Unauthenticated, "wrong_credentials")
	modulestest.Refused(t, login(0, "a guess", "192.0.2.1"), status.Exhausted, "too_many_attempts")
}
