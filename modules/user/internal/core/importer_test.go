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
	"holon/transport/contract"
	"holon/transport/status"
)

func TestImport(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	created := time.Date(2019, 5, 6, 7, 8, 9, 1000, time.UTC)
	accounts := []user.ImportedAccount{
		{ID: "17", Email: "kim@example.com", Name: "Kim", EmailVerified: true, Roles: []string{"Editor", "ADMIN", "user"}, CreatedAt: created},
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
		CreatedAt: created, UpdatedAt: kim.UpdatedAt, Version: 1, OrderTotals: map[string]int64{}, HasNoPassword: true}, kim)
	_, err = u.Login(t.Context(), user.LoginRequest{Email: "lee@example.com"})
	modulestest.Refused(t, err, status.Unauthenticated, "wrong_credentials")

	_, err = u.Update(asUser(t, "17"), user.UpdateRequest{ID: "17", Email: new("moved@example.com")})
	require.NoError(t, err)
	run(false, 0)
	require.Contains(t, u.merge(user.ImportedAccount{ID: "17", Email: "stranger@example.com"}).Refused[0], "another address")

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
		"pbkdf2":   "$pbkdf2-sha256$i=1000$c2FsdA==$boRToEKoQr22LeDTyHDsEkHpDsDOTyWJq16HknEiweVsifs5Zen7VpfWrNVp3RtxGwiK3B2Sql9QSLh1TgAaAw==",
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

func (u sessionFixture) merge(accounts ...user.ImportedAccount) user.MergeReply {
	u.t.Helper()
	reply, err := u.MergeAccounts(u.t.Context(), user.MergeRequest{ImportRequest: user.ImportRequest{Accounts: accounts}})
	require.NoError(u.t, err)
	return reply
}

func TestSecondImportCompletesOnlyUnusedAccounts(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	right, other := hashWithCost("correct horse", 64, 1, 1, 32), hashWithCost("other horse", 64, 1, 1, 32)
	kim, lee := user.ImportedAccount{ID: "kim", Email: "kim@example.com"}, user.ImportedAccount{ID: "lee", Email: "lee@example.com"}
	require.Equal(t, 2, u.merge(kim, lee).WithoutPassword)
	_, err := u.IssueSession(contract.WithPrincipal(t.Context(), contract.ModulePrincipal("sso")), user.IssueSessionRequest{ID: "lee"})
	require.NoError(t, err)

	kim.PasswordHash, kim.Roles, lee.PasswordHash = other, []string{"clerk"}, right
	reply := u.merge(kim, lee)
	require.Equal(t, 1, reply.Completed)
	require.Contains(t, reply.Refused[1], "was used or changed here, and has no password")
	require.Zero(t, u.merge(kim).Completed)
	require.Contains(t, u.merge(user.ImportedAccount{Email: kim.Email, PasswordHash: right}).Refused[0], "give the row the id kim")
	require.Equal(t, 1, u.merge(user.ImportedAccount{ID: "kim", Email: kim.Email, PasswordHash: right}).Completed)
	require.Contains(t, u.merge(user.ImportedAccount{Email: kim.Email, Roles: []string{"admin"}}).Refused[0], "is no admin")
	u.signIn("kim")
	profile, err := u.Find(t.Context(), user.FindRequest{Email: kim.Email})
	require.NoError(t, err)
	require.Equal(t, []string{"clerk"}, profile.Roles)

	require.Zero(t, u.merge(kim).Completed)
	kim.Suspended = true
	require.Contains(t, u.merge(kim).Refused[0], "run holon user suspend")
	u.signIn("kim")
}

func TestUnsupportedHashesAreNamed(t *testing.T) {
	t.Parallel()
	u, secret := signUp(t, openStore(t)), strings.Repeat("SECRET", 4)
	for hash, want := range map[string]string{
		"scrypt$16384$salt$8$5$" + secret: "(scrypt)", "bcrypt_sha256$$2b$12$" + secret: "(bcrypt_sha256)", "$P$B" + secret: "phpass",
		"$6$salt$" + secret: "Unix crypt", strings.Repeat("5e", 16): "MD5", "shaSECRET$1": "not a whole",
		"$pbkdf2-sha256$i=3000001$c2FsdA$" + secret: "at most 3000000 iterations", "$pbkdf2-sha512$i=1500001$c2FsdA$" + secret: "at most 1500000",
		"$pbkdf2-sha256$i=1$c2FsdA$AA": "damaged",
	} {
		reason := u.merge(user.ImportedAccount{Email: "kim@example.com", PasswordHash: hash}).Refused[0]
		require.Regexp(t, `\Q`+want+`\E.*--drop-unsupported-hashes`, reason)
		require.NotContains(t, reason, "SECRET")
	}
}

func TestTypingErrorThatBcryptMissesDoesNotBecomeThePassword(t *testing.T) {
	t.Parallel()
	u, password := signUp(t, openStore(t)), strings.Repeat("horse", 40)
	hash, err := bcrypt.GenerateFromPassword([]byte(password[:72]), bcrypt.MinCost)
	require.NoError(t, err)
	u.merge(user.ImportedAccount{Email: "kim@example.com", PasswordHash: string(hash)})
	for _, typed := range []string{password + "x", password[:72], password} {
		_, err = u.Login(t.Context(), user.LoginRequest{Email: "kim@example.com", Password: typed})
		require.NoError(t, err)
	}
}
