package links_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/user"
	"holon/modules/user/internal/links"
	"holon/transport/status"
)

func TestWhatEndsALink(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	for name, end := range map[string]func(id, email, token string){
		"use":   func(_, _, token string) { require.NoError(t, r.verify(token)) },
		"age":   func(_, _, _ string) { r.pass(24 * time.Hour) },
		"newer": func(_, email, _ string) { r.requestToken(r.RequestVerification, email) },
		"password": func(_, email, _ string) {
			_, err := r.core.AssignPassword(t.Context(), user.AssignPasswordRequest{Email: email, Password: password})
			require.NoError(t, err)
		},
		"address-and-back": func(id, email, _ string) {
			for _, to := range []string{"other@example.com", email} {
				_, err := r.changeEmail(id, to, "")
				require.NoError(t, err)
			}
		},
		"earlier-release": func(id, _, _ string) {
			r.exec("UPDATE accounts SET email = 'x@example.com', email_key = 'x' WHERE id = '" + id + "'")
		},
	} {
		email := name + "@example.com"
		id := r.account(email)
		token := r.requestToken(r.RequestVerification, email)
		requireReason(t, "invalid_link", r.reset(token)) // a link does only what it was sent for
		end(id, email, token)
		requireReason(t, "invalid_link", r.verify(token))
	}

	r.account("ada@example.com")
	token := r.requestToken(r.RequestReset, "ada@example.com")
	r.pass(10*time.Minute - time.Second)
	_, err := r.ResetPassword(t.Context(), user.ResetPasswordRequest{Token: token, Password: "short"})
	require.ErrorContains(t, err, "8 to 128", "the link is still good")
	r.pass(time.Second)
	requireReason(t, "invalid_link", r.reset(token))
	requireReason(t, "invalid_link", r.reset(""))
}

func TestCommonPasswordLeavesTheLinkUsable(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	r.account("ada@example.com")
	token := r.requestToken(r.RequestReset, "ada@example.com")
	for _, weak := range []string{"sunshine", "ada@example.com"} {
		_, err := r.ResetPassword(t.Context(), user.ResetPasswordRequest{Token: token, Password: weak})
		requireReason(t, "password_too_common", err)
	}
	require.NoError(t, r.reset(token))
}

func TestRequestsDoNotShowWhoHasAnAccount(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	r.account("kim@example.com")
	answers := func(email string) (all []string) {
		for range 5 {
			_, err := r.RequestReset(t.Context(), user.LinkRequest{Email: email})
			all = append(all, fmt.Sprintf("%v, %d rows", err, r.countRows("mail_queue")))
			if err != nil {
				requireReason(t, "too_many_mails", err)
				require.Equal(t, "1200", status.From(err).Details[status.DetailRetryAfter])
			}
		}
		return all
	}
	unknown := answers("nobody@example.com")
	require.Empty(t, r.deliver())
	require.Equal(t, unknown, answers("\u212aIM@example.com"))
	require.Contains(t, unknown[3], "too many mails")
	mails := r.deliver()
	require.Len(t, mails, 3)
	require.Equal(t, "kim@example.com", mails[0].To, "the mail goes to the account's spelling")

	r.pass(20 * time.Minute)
	r.requestToken(r.RequestReset, "kim@example.com")
	r.pass(-24 * time.Hour) // a wrong clock is set right
	r.requestToken(r.RequestReset, "kim@example.com")
}

func TestLimitsOfClientAndQueue(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	ask := func(i int, client string) error {
		_, err := r.RequestReset(t.Context(), user.LinkRequest{Email: fmt.Sprint(i, "@example.com"), Client: client})
		return err
	}
	for i := range 30 {
		require.NoError(t, ask(i, fmt.Sprint("2001:db8::", i)))
	}
	requireReason(t, "too_many_mails", ask(30, "2001:db8::ff"))
	require.NoError(t, ask(30, "192.0.2.1"))

	r.pass(time.Hour)
	require.Empty(t, r.deliver())
	require.Zero(t, r.countRows("mail_limits")+r.countRows("mail_queue"), "nothing stays of unknown addresses")

	r.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10000)
		INSERT INTO mail_queue SELECT i, 'reset', '', 'a@example.com', 0, 0, 0, '', false, '', 0 FROM n`)
	requireReason(t, "mail_queue_full", ask(0, ""))
}

func TestSignUpReportsALimitedMail(t *testing.T) {
	t.Parallel()
	for _, requireVerified := range []bool{false, true} {
		r := (&testEnv{t: t, requireVerified: requireVerified}).replica(links.Settings{Verify: true, MailsPerIP: 2}, nil)
		signUp := func(name string) (user.User, error) {
			return r.core.Register(t.Context(), user.RegisterRequest{Name: name, Email: name + "@example.com", Password: password, Client: "192.0.2.1"})
		}
		for _, name := range []string{"ada", "bob"} {
			u, err := signUp(name)
			require.NoError(t, err)
			require.False(t, u.MailLimited)
		}
		u, err := signUp("kim")
		require.Len(t, r.deliver(), 2)
		if !requireVerified {
			require.NoError(t, err)
			require.True(t, u.MailLimited)
			continue
		}
		requireReason(t, "too_many_mails", err)
		require.Equal(t, "1800", status.From(err).Details[status.DetailRetryAfter])
		r.pass(30 * time.Minute)
		_, err = signUp("kim")
		require.NoError(t, err, "the refused sign-up has left no account")
	}
}

func TestCheckLink(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{SignInPage: "https://shop.test/in"})
	r.account("ada@example.com")
	check := func(token string, valid, verified bool) {
		t.Helper()
		state, err := r.CheckLink(t.Context(), user.CheckLinkRequest{Token: token})
		require.NoError(t, err)
		require.Equal(t, user.CheckLinkReply{Valid: valid, Verified: verified, SignInPage: "https://shop.test/in"}, state)
	}
	verification, reset := r.requestToken(r.RequestVerification, "ada@example.com"), r.requestToken(r.RequestReset, "ada@example.com")
	check("", false, false)
	check(reset, true, false)
	check(verification, true, false)
	require.NoError(t, r.verify(verification))
	check(verification, false, true)
	requireReason(t, "invalid_link", r.reset(verification))
	require.NoError(t, r.reset(reset))
	check(reset, false, false)
}

func TestNewPasswordLetsALockedOutOwnerIn(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	r.account("kim@example.com")
	const owner, stranger = "192.0.2.1", "198.51.100.1"
	login := func(password, client string) error {
		_, err := r.core.Login(t.Context(), user.LoginRequest{Email: "kim@example.com", Password: password, Client: client})
		return err
	}
	lockOut := func() {
		for _, reason := range []string{"wrong_credentials", "wrong_credentials", "too_many_attempts"} {
			requireReason(t, reason, login("guess", stranger))
		}
	}
	lockOut()
	_, err := r.ResetPassword(t.Context(), user.ResetPasswordRequest{Token: r.requestToken(r.RequestReset, "kim@example.com"), Password: password, Client: owner})
	require.NoError(t, err)
	lockOut() // the stranger is faster than the owner
	require.NoError(t, login(password, owner))

	_, err = r.core.AssignPassword(t.Context(), user.AssignPasswordRequest{Email: "kim@example.com", Password: password})
	require.NoError(t, err)
	require.NoError(t, login(password, "203.0.113.1"))
}

func TestAdminCannotTakeAnAccount(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{Notify: true})
	id := r.account("kim@example.com")
	require.NoError(t, r.reset(r.requestToken(r.RequestReset, "kim@example.com")))
	require.Equal(t, []string{"password_changed kim@example.com"}, summary(r.deliver()))
	getsReset := func(email string) bool {
		r.deliver()
		r.pass(time.Hour)
		r.request(r.RequestReset, email)
		return len(r.deliver()) > 0
	}
	signIn := func(email string) {
		_, err := r.core.Login(t.Context(), user.LoginRequest{Email: email, Password: password})
		require.NoError(t, err)
	}

	u, err := r.changeEmail(id, "eve@example.com", "")
	require.NoError(t, err)
	require.False(t, u.EmailVerified)
	require.Equal(t, []string{"email_changed kim@example.com"}, summary(r.deliver()))
	require.NoError(t, r.verify(r.requestToken(r.RequestVerification, "eve@example.com")))
	require.False(t, getsReset("eve@example.com"), "to read the mailbox is not to know the password")
	_, err = r.SendReset(t.Context(), user.AddressRequest{Email: "eve@example.com"})
	requireReason(t, "email_not_confirmed", err)
	_, err = r.changeEmail(id, "eve@example.com", "a wrong guess")
	requireReason(t, "wrong_password", err)

	_, err = r.changeEmail(id, "\u017fam@example.com", "")
	require.NoError(t, err)
	signIn("sam@example.com")
	require.False(t, getsReset("sam@example.com"), "the owner has not named this spelling")
	r.exec("UPDATE accounts SET email = '\u212aim@example.com', email_key = 'KIM@EXAMPLE.COM'") // as an earlier release could store it
	signIn("kim@example.com")
	require.False(t, getsReset("kim@example.com"))

	_, err = r.changeEmail(id, "one@example.com", "")
	require.NoError(t, err)
	signIn("One@example.com")
	require.True(t, getsReset("one@example.com"))

	_, err = r.changeEmail(id, "two@example.com", password)
	require.NoError(t, err)
	require.True(t, getsReset("two@example.com"))

	token := r.requestToken(r.RequestVerification, "two@example.com")
	_, err = r.changeEmail(id, "Two@Example.com", "")
	require.NoError(t, err)
	require.NoError(t, r.verify(token), "another spelling is no new address")
	u, err = r.changeEmail(id, "TWO@example.com", "")
	require.NoError(t, err)
	require.True(t, u.EmailVerified)
	require.Empty(t, r.deliver())
	require.True(t, getsReset("two@example.com"))

	_, err = r.changeEmail(id, "three@example.com", "")
	require.NoError(t, err)
	u, err = r.MarkVerified(t.Context(), user.AddressRequest{Email: "three@example.com"})
	require.NoError(t, err)
	require.True(t, u.EmailVerified)
	require.True(t, getsReset("three@example.com"))
}

func TestChangesCannotFloodAMailbox(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{Notify: true})
	id := r.account("ada@example.com")
	count := make(map[string]int)
	for i := range 20 {
		_, err := r.changeEmail(id, []string{"bob@example.com", "ada@example.com"}[i%2], "")
		require.NoError(t, err)
		for _, m := range summary(r.deliver()) {
			count[m]++
		}
	}
	require.Equal(t, map[string]int{"email_changed ada@example.com": 5, "email_changed bob@example.com": 5}, count)
}

func TestDeletionRemovesLinksAndMails(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	id := r.account("ada@example.com")
	r.requestToken(r.RequestVerification, "ada@example.com")
	_, err := r.SendReset(t.Context(), user.AddressRequest{Email: "ada@example.com"})
	require.NoError(t, err)
	require.Equal(t, 2, r.countRows("mail_queue")+r.countRows("mail_links"))
	_, err = r.core.Delete(r.as(id), user.DeleteRequest{ID: id})
	require.NoError(t, err)
	require.Zero(t, r.countRows("mail_queue")+r.countRows("mail_links"))
}
