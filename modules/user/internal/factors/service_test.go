package factors_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/user"
	"holon/modules/user/internal/core"
)

func TestSetup(t *testing.T) {
	t.Parallel()
	r := start(t, core.AccountPolicy{})
	_, err := r.BeginFactor(r.as("ada"), user.BeginFactorRequest{Kind: "sms"})
	require.ErrorContains(t, err, "kind must be totp or passkey")
	challenge, err := r.BeginFactor(r.as("ada"), user.BeginFactorRequest{Kind: "totp", Host: "evil.test"})
	require.NoError(t, err)
	const uri = "otpauth://totp/example.com:ada@example.com?algorithm=SHA1&digits=6&issuer=example.com&period=30&secret="
	require.Equal(t, uri+challenge.Secret, challenge.URI)
	require.Zero(t, r.countFactorRows())

	add := func(id, code, name string) error {
		_, err := r.AddFactor(r.as(id), user.AddFactorRequest{Ticket: challenge.Ticket, Code: code, Name: name})
		return err
	}
	code := r.code(challenge.Secret, 0)
	requireReason(t, "sign_in_expired", add("bob", code, ""))
	requireReason(t, "wrong_code", add("ada", wrongCode, ""))
	require.ErrorContains(t, add("ada", code, "a\x00b"), "name must be text")
	require.ErrorContains(t, add("ada", code, strings.Repeat("ö", 65)), "at most 64")
	require.NoError(t, add("ada", code, strings.Repeat("ö", 64)))
	requireReason(t, "sign_in_expired", add("ada", code, ""))

	challenge, err = r.BeginFactor(r.as("ada"), user.BeginFactorRequest{Kind: "totp"})
	require.NoError(t, err)
	r.addApp("ada")
	requireReason(t, "too_many_factors", add("ada", r.code(challenge.Secret, 0), ""))
	_, err = r.BeginFactor(r.as("ada"), user.BeginFactorRequest{Kind: "totp"})
	requireReason(t, "too_many_factors", err)
}

func TestChangesNeedARecentSignIn(t *testing.T) {
	t.Parallel()
	r := start(t, core.AccountPolicy{})
	_, added := r.addApp("ada")
	stale := r.as("ada")
	r.pass(11 * time.Minute)
	challenge, err := r.BeginFactor(r.as("ada"), user.BeginFactorRequest{Kind: "totp"})
	require.NoError(t, err)

	_, err = r.BeginFactor(stale, user.BeginFactorRequest{Kind: "totp"})
	requireReason(t, "recent_sign_in_required", err)
	_, err = r.AddFactor(stale, user.AddFactorRequest{Ticket: challenge.Ticket, Code: r.code(challenge.Secret, 0)})
	requireReason(t, "recent_sign_in_required", err)
	_, err = r.RemoveFactor(stale, user.RemoveFactorRequest{ID: added.Factor.ID})
	requireReason(t, "recent_sign_in_required", err)
	_, err = r.ReplaceRecoveryCodes(stale, user.ReplaceRecoveryCodesRequest{})
	requireReason(t, "recent_sign_in_required", err)
}

func TestRequiredSetup(t *testing.T) {
	t.Parallel()
	r := start(t, core.AccountPolicy{RequireSecondFactor: true})
	token := r.signInToken("ada")
	requireReason(t, "wrong_code", r.signInWithCode("ada", "123456"))
	challenge, err := r.BeginFactor(t.Context(), user.BeginFactorRequest{Kind: "totp", SignInToken: token})
	require.NoError(t, err)
	code := r.code(challenge.Secret, 0)
	reply, err := r.AddFactor(t.Context(), user.AddFactorRequest{Ticket: challenge.Ticket, Code: code, SignInToken: token})
	require.NoError(t, err)
	require.Equal(t, "ada", reply.Session.UserID)

	_, err = r.BeginFactor(t.Context(), user.BeginFactorRequest{Kind: "passkey", SignInToken: r.signInToken("ada")})
	requireReason(t, "sign_in_expired", err) // a password alone adds no second one
	_, err = r.RemoveFactor(r.as("ada"), user.RemoveFactorRequest{ID: reply.Factor.ID})
	requireReason(t, "last_factor", err)
	require.NoError(t, r.signInWithCode("ada", reply.RecoveryCodes[0]))
}

func TestNothingIsLeftBehind(t *testing.T) {
	onBothEngines(t, func(t *testing.T, a, b *replica) {
		var key passkey
		addAll := func() user.AddFactorReply {
			_, reply := a.addApp("ada")
			key = a.addPasskey("ada", "example.com")
			requireReason(t, "wrong_code", a.signInWithCode("ada", wrongCode))
			return reply
		}
		requireNone := func() {
			require.Zero(t, b.countFactorRows())
			requireReason(t, "wrong_passkey", b.signInWithPasskey(key, "example.com", ""))
		}

		app := addAll()
		_, err := b.RemoveFactor(a.as("bob"), user.RemoveFactorRequest{ID: app.Factor.ID})
		requireReason(t, "factor_not_found", err)
		_, err = b.RemoveFactor(a.as("ada"), user.RemoveFactorRequest{ID: app.Factor.ID})
		require.NoError(t, err)
		list, err := b.FindFactors(t.Context(), user.FindRequest{Email: "ADA@example.com"})
		require.NoError(t, err)
		require.EqualValues(t, 10, list.RecoveryCodesLeft)
		_, err = b.RemoveFactor(a.as("ada"), user.RemoveFactorRequest{ID: list.Items[0].ID})
		require.NoError(t, err)
		requireNone()

		addAll()
		u, err := b.ResetFactors(t.Context(), user.AddressRequest{Email: "ada@example.com"})
		require.NoError(t, err)
		require.False(t, u.HasSecondFactor)
		requireNone()

		addAll()
		a.exec("DELETE FROM accounts WHERE id = 'ada'") // as a release does that knows no factors
		requireNone()
	})
}

func TestImportLeavesAnAccountWithAFactorAlone(t *testing.T) {
	t.Parallel()
	r := start(t, core.AccountPolicy{})
	secret, _ := r.addApp("ada")
	again := []user.ImportedAccount{{ID: "ada", Email: "ada@example.com", Name: "Eve", EmailVerified: true}}
	reply, err := r.core.MergeAccounts(t.Context(), user.MergeRequest{ImportRequest: user.ImportRequest{Accounts: again}})
	require.NoError(t, err)
	require.Equal(t, 1, reply.Existing)
	require.Zero(t, reply.Completed)
	require.NoError(t, r.signInWithCode("ada", r.code(secret, 1)))
}
