package links_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/mail"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

func (r *replica) changeSignIn(id, email string) {
	r.t.Helper()
	require.NoError(r.t, r.store.Accounts.Update(r.t.Context(), func(ctx context.Context, _ core.AccountTables) error {
		return r.mails.SignInChanged(ctx, core.Account{ID: id, Email: email})
	}))
}

func TestSignInNotice(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{Notify: true})
	id := r.account("ada@example.com")
	for range 6 {
		r.changeSignIn(id, "ada@example.com")
	}
	r.pass(time.Hour)
	mails := r.deliver()
	require.Len(t, mails, 5, "the sixth change succeeds without a notice")
	require.Equal(t, user.MailSignInChanged, mails[0].Kind)
	require.Contains(t, mails[0].Text, "at shop.test")
	require.Contains(t, mails[0].Text, "1 March 2026 at 12:00 UTC")
	require.Empty(t, mails[0].Link)
	require.Zero(t, r.countRows("mail_links"))
}

func TestSignInNoticeIsHiddenFromRelease06(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		testHiddenNotice(t, nil)
	})
	t.Run("postgres", func(t *testing.T) {
		testenv.Slow(t)
		t.Parallel()
		database, err := postgres.Parse(postgrestest.Database(t))
		require.NoError(t, err)
		_, err = postgres.Prepare(t.Context(), database, database, []string{"user"})
		require.NoError(t, err)
		testHiddenNotice(t, &moduledb.Server{Database: database})
	})
}

func testHiddenNotice(t *testing.T, server *moduledb.Server) {
	r := (&testEnv{t: t}).replica(links.Settings{Notify: true}, server)
	// dueFor06 counts the mails that 0.6 would take in the next year.
	dueFor06 := func() int {
		return r.countRows(fmt.Sprint("mail_queue WHERE due_at <= ", r.now().AddDate(1, 0, 0).UnixMicro()))
	}
	var result error = status.New(status.Unavailable, "", "the server is down")
	r.send = func(context.Context, user.Mail) error {
		require.Zero(t, dueFor06(), "claimed")
		return result
	}
	r.changeSignIn(r.account("ada@example.com"), "ada@example.com")
	require.Zero(t, dueFor06(), "queued")
	require.Len(t, r.deliver(), 1)
	require.Zero(t, dueFor06(), "waiting for a retry")
	require.Equal(t, r.now().Add(5*time.Second), r.queue().Items[0].NextAt)

	result = mail.ErrUndeliverable
	r.pass(time.Minute)
	require.Len(t, r.deliver(), 1)
	resendOf06 := func(ctx context.Context, c sqlconn.DBTX) error {
		_, err := c.ExecContext(ctx, "UPDATE mail_queue SET given_up = false, attempts = 0, due_at = $1 WHERE given_up", r.now().UnixMicro())
		return err
	}
	require.ErrorContains(t, r.sql.Write(t.Context(), resendOf06), "mail_needs_newer_release")

	result = nil
	_, err := r.ResendMail(t.Context(), user.ResendMailRequest{})
	require.NoError(t, err)
	require.Zero(t, dueFor06(), "queued again")
	require.Len(t, r.deliver(), 1)
	require.Zero(t, r.countRows("mail_queue"))

	r.request(r.RequestReset, "ada@example.com")
	require.Equal(t, 1, dueFor06(), "0.6 still sends the kinds that it knows")
}
