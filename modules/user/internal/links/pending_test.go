package links_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/user"
	"holon/modules/user/internal/links"
)

// requestChange asks for a new address, and returns the token of the link that is mailed to it.
func (r *replica) requestChange(id, email, current string) string {
	r.t.Helper()
	u, err := r.changeEmail(id, email, current)
	require.NoError(r.t, err)
	require.Equal(r.t, email, u.PendingEmail)
	mails := r.deliver()
	require.Equal(r.t, []string{"verification " + email}, summary(mails))
	require.True(r.t, mails[0].IsNewAddress)
	require.Contains(r.t, mails[0].Text, "move an account")
	return tokenOf(mails[0])
}

func (r *replica) signIn(email string) error {
	_, err := r.core.Login(r.t.Context(), user.LoginRequest{Email: email, Password: password})
	return err
}

func TestNewAddressCountsWhenItsLinkIsUsed(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{Notify: true, Verify: true})
	id := r.account("ada@example.com")
	require.NoError(t, r.reset(r.requestToken(r.RequestReset, "ada@example.com")))
	r.deliver()

	typo := r.requestChange(id, "ada@mistyped.example", password)
	require.NoError(t, r.signIn("ada@example.com"))
	requireReason(t, "wrong_credentials", r.signIn("ada@mistyped.example"))
	r.request(r.RequestReset, "ada@mistyped.example")
	require.Empty(t, r.deliver(), "a pending address gets no reset link")
	r.requestToken(r.RequestReset, "ada@example.com")

	token := r.requestChange(id, "new@example.com", password)
	requireReason(t, "invalid_link", r.verify(typo))
	u, err := r.VerifyEmail(t.Context(), user.VerifyEmailRequest{Token: token})
	require.NoError(t, err)
	require.Equal(t, []any{"new@example.com", "", true, int64(3)}, []any{u.Email, u.PendingEmail, u.EmailVerified, u.Version})
	require.Equal(t, []string{"email_changed ada@example.com"}, summary(r.deliver()))
	requireReason(t, "wrong_credentials", r.signIn("ada@example.com"))
	r.requestToken(r.RequestReset, "new@example.com")

	require.NoError(t, r.verify(r.requestChange(id, "thief@example.com", "")))
	r.deliver()
	r.request(r.RequestReset, "thief@example.com")
	require.Empty(t, r.deliver(), "an admin's change allows no reset")

	_, err = r.core.Update(r.as(id), user.UpdateRequest{ID: id, Email: new("own@example.com")})
	require.NoError(t, err)
	require.NoError(t, r.verify(tokenOf(r.deliver()[0])))
	r.deliver()
	r.requestToken(r.RequestReset, "own@example.com")
}

func TestPendingAddressReservesNothing(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{Verify: true})
	eve := r.account("eve@example.com")
	var token string
	for range 5 {
		token = r.requestChange(eve, "j\u00f6rg@example.com", "")
	}
	_, err := r.changeEmail(eve, "other@example.com", "")
	requireReason(t, "too_many_mails", err)

	owner, err := r.core.Register(t.Context(), user.RegisterRequest{Name: "Owner", Email: "j\u00f6rg@example.com", Password: password})
	require.NoError(t, err)
	require.False(t, owner.MailLimited)
	require.Equal(t, owner.ID, r.deliver()[0].UserID)
	requireReason(t, "email_taken", r.verify(token))
	require.NoError(t, r.signIn("j\u00f6rg@example.com"))
}

func TestLinkToTheCurrentAddressLeavesThePendingOne(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{Verify: true})
	pending := r.requestChange(r.account("ada@example.com"), "new@example.com", "")
	require.NoError(t, r.verify(r.requestToken(r.RequestVerification, "ada@example.com")))
	require.NoError(t, r.verify(pending))
}

func TestWhatCancelsAPendingAddress(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{Verify: true})
	id := r.account("ada@example.com")
	for name, cancel := range map[string]func() (user.User, error){
		"the current address": func() (user.User, error) { return r.changeEmail(id, "Ada@example.com", "") },
		"a suspension": func() (user.User, error) {
			_, err := r.core.Suspend(t.Context(), user.SuspendRequest{Email: "ada@example.com"})
			require.NoError(t, err)
			return r.core.Suspend(t.Context(), user.SuspendRequest{Email: "ada@example.com", Undo: true})
		},
		"a sign-out everywhere": func() (user.User, error) {
			_, err := r.core.EndSessions(r.as(id), user.EndSessionsRequest{ID: id})
			require.NoError(t, err)
			return r.core.Get(r.as(id), user.GetRequest{ID: id})
		},
		"a new password": func() (user.User, error) {
			return r.core.SetPassword(r.as(id), user.SetPasswordRequest{ID: id, Password: password})
		},
	} {
		r.pass(time.Hour)
		token := r.requestChange(id, "thief@example.com", "")
		_, err := r.changeEmail(id, "thief@example.com", "") // this mail is still in the queue
		require.NoError(t, err)
		u, err := cancel()
		require.NoError(t, err)
		require.Empty(t, u.PendingEmail, name)
		require.Empty(t, r.deliver(), name)
		requireReason(t, "invalid_link", r.verify(token))
	}
}
