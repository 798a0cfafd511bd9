package core_test

import (
	"context"
	"encoding/base64"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/bcrypt"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/status"
)

func TestImport(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	created := time.Date(2019, 5, 6, 7, 8, 9, 1000, time.UTC)
	accounts := []user.ImportedAccount{
		{ID: "17", Email: "kim@example.com", Name: "Kim", EmailVerified: true, Roles: []string{"editor", "admin"}, CreatedAt: created},
		{Email: "lee@example.com"},
		{ID: "ada", Email: "ADA@example.com", Name: "Not changed"},
		{ID: "ada", Email: "other@example.com"},
		{ID: "18", Email: "bob@example.com"},
		{ID: "acme|7", Email: "a@example.com"},
		{ID: "module:order", Email: "b@example.com"},
		{Email: "c.example.com"},
		{Email: "d@example.com", PasswordHash: "correct horse"},
		{Email: "e@example.com", Roles: []string{"root"}},
		{Email: "f@example.com", Name: "F\n"},
		{ID: "19", Email: "LEE@example.com"},
	}
	reasons := []string{3: "another address", "whose id is bob", "id must have", "id must have", "email must be", "not a whole bcrypt", "unknown role", "name has", "belongs to another account"}
	run := func(dryRun bool, created int) {
		t.Helper()
		reply, err := u.ImportAccounts(t.Context(), user.ImportRequest{Accounts: accounts, DryRun: dryRun})
		require.NoError(t, err)
		require.Equal(t, []int{created, 3 - created, len(accounts) - 3}, []int{reply.Created, reply.Existing, len(reply.Refused)})
		for i, reason := range reply.Refused {
			require.Contains(t, reason, reasons[i])
			require.NotContains(t, reason, "correct horse")
		}
	}
	run(true, 2)
	run(false, 2)
	kim, err := u.Find(t.Context(), user.FindRequest{Email: "kim@example.com"})
	require.NoError(t, err)
	require.Equal(t, user.User{ID: "17", Name: "Kim", Email: "kim@example.com", EmailVerified: true, Roles: []string{"admin", "editor"},
		CreatedAt: created, UpdatedAt: kim.UpdatedAt, Version: 1, OrderTotals: map[string]int64{}}, kim)
	_, err = u.Login(t.Context(), user.LoginRequest{Email: "lee@example.com"})
	modulestest.Refused(t, err, status.Unauthenticated, "wrong_credentials")

	_, err = u.Update(asUser(t, "17"), user.UpdateRequest{ID: "17", Email: new("moved@example.com")})
	require.NoError(t, err)
	run(false, 0)
	accounts[0].CreatedAt = time.Time{}
	run(false, 0)

	_, err = u.ImportAccounts(t.Context(), user.ImportRequest{Accounts: make([]user.ImportedAccount, user.MaxImport+1)})
	modulestest.Refused(t, err, status.Invalid, "")
}

func TestImportedHashIsReplacedAtTheFirstSignIn(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	bcrypted, err := bcrypt.GenerateFromPassword([]byte("correct horse"), bcrypt.MinCost)
	require.NoError(t, err)
	salt, encode := []byte("0123456789abcdef"), base64.StdEncoding.EncodeToString
	for id, hash := range map[string]string{
		"bcrypt":   strings.Replace(string(bcrypted), "$2a$", "$2y$", 1),
		"argon2id": hashWithCost("correct horse", 256, 3, 2, 16),
		"argon2i":  "$argon2i$v=19$m=64,p=2,t=3$" + encode(salt) + "$" + encode(argon2.Key([]byte("correct horse"), salt, 3, 64, 2, 32)),
	} {
		reply, err := u.ImportAccounts(t.Context(), user.ImportRequest{Accounts: []user.ImportedAccount{{ID: id, Email: id + "@example.com", PasswordHash: hash}}})
		require.NoError(t, err)
		require.Empty(t, reply.Refused)
		_, err = u.Login(t.Context(), user.LoginRequest{Email: id + "@example.com", Password: "wrong horse"})
		modulestest.Refused(t, err, status.Unauthenticated, "wrong_credentials")

		var parallel sync.WaitGroup
		errs := make([]error, 4)
		for i := range errs {
			parallel.Go(func() {
				_, errs[i] = u.Login(t.Context(), user.LoginRequest{Email: id + "@example.com", Password: "correct horse"})
			})
		}
		parallel.Wait()
		require.Equal(t, make([]error, 4), errs)
		require.Len(t, u.sessions(id), 4)
		require.NoError(t, u.store.Accounts.View(t.Context(), func(ctx context.Context, db core.AccountTables) error {
			account, err := db.Accounts.ByID(ctx, id)
			require.Regexp(t, `^\$argon2id\$v=19\$m=\d+,t=2,p=1\$`, account.PasswordHash)
			return err
		}))
		u.signIn(id)
	}
}
