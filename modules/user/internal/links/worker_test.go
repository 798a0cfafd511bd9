package links_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/mail"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/failingwork"
	"holon/modules/user"
	"holon/modules/user/internal/links"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

func TestRetriesAndGivingUp(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	r.account("ada@example.com")
	r.send = func(_ context.Context, m user.Mail) error { return fmt.Errorf("451 %s\x00\xff\n%s", m.To, m.Link) }
	first := r.requestToken(r.RequestVerification, "ada@example.com")
	require.Equal(t, "451 RECIPIENT \ufffd https://shop.test/#/v?token=***", r.queue().Items[0].Error)
	for _, seconds := range []time.Duration{5, 10, 20, 40, 80, 160, 320, 600, 600} {
		r.pass(seconds*time.Second - time.Millisecond)
		require.Empty(t, r.deliver())
		r.pass(time.Millisecond)
		require.Len(t, r.deliver(), 1)
	}
	state, err := r.CheckLink(t.Context(), user.CheckLinkRequest{Token: first})
	require.NoError(t, err)
	require.True(t, state.Valid, "the mail may have arrived in spite of the error")

	r.send = func(context.Context, user.Mail) error { panic("a fault of the program") }
	for r.queue().GivenUp == 0 {
		r.pass(10 * time.Minute)
		require.Len(t, r.deliver(), 1)
	}
	require.InDelta(t, 24.1, time.Duration(r.elapsed.Load()).Hours(), 0.1)
	require.Equal(t, user.MailQueue{GivenUp: 1, Items: []user.QueuedMail{{
		Kind: user.MailVerification, To: "ada@example.com", QueuedAt: (&testEnv{}).now(), Attempts: 152, Error: "panic: a fault of the program",
	}}}, r.queue())

	r.send = func(context.Context, user.Mail) error { return mail.ErrUndeliverable }
	r.requestToken(r.RequestReset, "ada@example.com")
	require.EqualValues(t, 2, r.queue().GivenUp)
	families, err := r.metrics.Gather()
	require.NoError(t, err)
	values := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			name := f.GetName()
			for _, l := range m.GetLabel() {
				name += " " + l.GetValue()
			}
			values[name] = m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	require.Equal(t, map[string]float64{
		"holon_user_mails_total verification failed": 151, "holon_user_mails_total verification given_up": 1, "holon_user_mails_total reset given_up": 1,
		"holon_user_mails_given_up": 2, "holon_capacity_used  mail_queue": 0, "holon_capacity_limit  mail_queue": 10_000,
	}, values)

	r.pass(7 * 24 * time.Hour)
	require.Empty(t, r.deliver())
	require.Zero(t, r.countRows("mail_queue")+r.countRows("mail_links")+r.countRows("mail_limits"))
}

func TestLongOutageLosesNoMail(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	r.account("ada@example.com")
	r.send = func(context.Context, user.Mail) error {
		return status.New(status.Unavailable, "", "the quota is spent")
	}
	r.requestToken(r.RequestReset, "ada@example.com")
	r.pass(48 * time.Hour)
	require.Len(t, r.deliver(), 1)
	require.Zero(t, r.queue().GivenUp)
	require.Zero(t, r.queue().Items[0].Attempts)
	require.Equal(t, []failingwork.Work{{Kind: failingwork.Mails, Module: "user", Name: "user", Count: 1, Reason: r.queue().Items[0].Error}}, r.mails.FailingWork())

	r.send = func(context.Context, user.Mail) error { return errors.New("554 spam") }
	r.pass(10 * time.Minute)
	require.Len(t, r.deliver(), 1)
	require.Zero(t, r.queue().GivenUp, "the day of retries begins after the outage")

	r.send = nil
	r.pass(time.Minute)
	require.Len(t, r.deliver(), 1)
	require.Empty(t, r.mails.FailingWork())
}

func TestResentMailKeepsItsTime(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	r.account("ada@example.com")
	r.send = func(context.Context, user.Mail) error { return mail.ErrUndeliverable }
	r.requestToken(r.RequestReset, "ada@example.com")
	queuedAt := r.now()
	r.pass(time.Hour)
	_, err := r.ResendMail(t.Context(), user.ResendMailRequest{})
	require.NoError(t, err)
	require.Equal(t, queuedAt, r.deliver()[0].QueuedAt, "a notice names this time as that of the change")
}

func TestOutageEndsInOneMail(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	r.account("ada@example.com")
	r.send = func(context.Context, user.Mail) error { return errors.New("down") }
	for range 3 {
		r.requestToken(r.RequestVerification, "ada@example.com")
	}
	r.send = nil
	r.pass(time.Hour)
	mails := r.deliver()
	require.Len(t, mails, 1)
	require.NoError(t, r.verify(tokenOf(mails[0])))
	r.request(r.RequestVerification, "ada@example.com")
	require.Empty(t, r.deliver(), "the address is verified")
}

func TestFailedAttemptEndsNoLink(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	r.account("ada@example.com")
	arrived := r.requestToken(r.RequestReset, "ada@example.com")
	r.send = func(context.Context, user.Mail) error { return errors.New("451 try again") }
	failed := r.requestToken(r.RequestReset, "ada@example.com")
	require.NoError(t, r.reset(arrived))
	requireReason(t, "invalid_link", r.reset(failed))

	failed = r.requestToken(r.RequestReset, "ada@example.com")
	r.send = nil
	r.pass(time.Minute)
	sent := tokenOf(r.deliver()[0])
	require.Equal(t, 1, r.countRows("mail_links WHERE kind = 'reset'"))
	requireReason(t, "invalid_link", r.reset(failed))
	require.NoError(t, r.reset(sent))
}

func TestResendGivenUpMails(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	resend := func(email string, want ...string) {
		t.Helper()
		reply, err := r.ResendMail(t.Context(), user.ResendMailRequest{Email: email})
		require.NoError(t, err)
		require.EqualValues(t, len(want), reply.Queued)
		require.ElementsMatch(t, want, summary(r.deliver()))
	}
	r.send = func(context.Context, user.Mail) error { return mail.ErrUndeliverable }
	for _, email := range []string{"ada@example.com", "bob@example.com"} {
		r.account(email)
		r.requestToken(r.RequestReset, email)
	}
	r.send = nil
	_, err := r.changeEmail(r.account("kim@example.com"), "new@example.com", "")
	require.NoError(t, err)
	r.pass(6 * 24 * time.Hour)
	r.request(r.RequestReset, "new@example.com")
	require.Empty(t, r.deliver())
	require.Contains(t, r.queue().Items[0].Error, "holon user verify", "the operator sees a reset that was held back")
	_, err = r.MarkVerified(t.Context(), user.AddressRequest{Email: "new@example.com"})
	require.NoError(t, err)

	resend("Ada@example.com", "reset ada@example.com")
	resend("", "reset bob@example.com", "reset new@example.com")
	resend("")
	_, err = r.ResendMail(t.Context(), user.ResendMailRequest{Email: "nobody@example.com"})
	requireReason(t, "user_not_found", err)
}

func TestIdleWorkerWritesNothing(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	r.account("ada@example.com")
	r.send = func(context.Context, user.Mail) error { return mail.ErrUndeliverable }
	r.requestToken(r.RequestReset, "ada@example.com")
	changes := func() (n int) {
		require.NoError(t, r.sql.Write(t.Context(), func(ctx context.Context, c sqlconn.DBTX) error {
			return c.QueryRowContext(ctx, "SELECT total_changes()").Scan(&n)
		}))
		return n
	}
	before := changes()
	r.pass(24 * time.Hour) // the link and the limit have expired, and could be removed
	wait, err := r.worker.Step(t.Context())
	require.NoError(t, err)
	require.Equal(t, 30*time.Second, wait)
	require.Equal(t, before, changes())
}

func TestStopReleasesTheClaim(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	r.account("ada@example.com")
	sending := make(chan struct{})
	r.send = func(ctx context.Context, _ user.Mail) error {
		close(sending)
		<-ctx.Done()
		return ctx.Err()
	}
	stop := r.worker.Start()
	r.request(r.RequestReset, "ada@example.com")
	<-sending
	stop()
	r.send = nil
	require.Len(t, r.deliver(), 2, "the next run does not wait for the claim")
}

func TestReplicas(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	database, err := postgres.Parse(postgrestest.Database(t))
	require.NoError(t, err)
	_, err = postgres.Prepare(t.Context(), database, database, []string{"user"})
	require.NoError(t, err)
	w := &testEnv{t: t}
	var all []*replica
	for range 3 {
		all = append(all, w.replica(links.Settings{}, &moduledb.Server{Database: database}))
	}
	// together runs n calls at once, spread over the replicas, and counts their outcomes.
	together := func(n int, call func(*replica) error) map[string]int {
		var calls sync.WaitGroup
		errs := make([]error, n)
		for i := range n {
			calls.Go(func() { errs[i] = call(all[i%len(all)]) })
		}
		calls.Wait()
		count := make(map[string]int)
		for _, err := range errs {
			if err == nil {
				count["ok"]++
			} else {
				count[status.From(err).Reason]++
			}
		}
		return count
	}
	r := all[0]
	r.account("ada@example.com")

	require.Equal(t, map[string]int{"ok": 3, "too_many_mails": 9}, together(12, func(r *replica) error {
		_, err := r.RequestReset(t.Context(), user.LinkRequest{Email: "nobody@example.com"})
		return err
	}))

	for i := range 12 {
		email := fmt.Sprint(i, "@example.com")
		r.account(email)
		r.request(r.RequestReset, email)
	}
	require.Equal(t, map[string]int{"ok": 3}, together(3, func(r *replica) error {
		for {
			if wait, err := r.worker.Step(t.Context()); err != nil || wait > 0 {
				return err
			}
		}
	}))
	mails := r.deliver()
	require.Len(t, mails, 12, "each mail is sent by one replica")

	require.Equal(t, map[string]int{"ok": 1, "invalid_link": 5}, together(6, func(r *replica) error { return r.reset(tokenOf(mails[0])) }))

	// A replica hangs in an attempt, as if it had crashed. Another takes over when the claim ends.
	w.send = func(context.Context, user.Mail) error {
		w.send = nil
		w.pass(time.Minute - time.Second)
		require.Len(t, all[1].deliver(), 1, "only the attempt that hangs")
		w.pass(time.Second)
		mails = all[1].deliver()
		return errors.New("too late")
	}
	r.request(r.RequestVerification, "ada@example.com")
	r.deliver()
	require.Len(t, mails, 1)
	require.NoError(t, all[2].verify(tokenOf(mails[0])))
	require.Empty(t, r.queue().Items)

	w.send = func(context.Context, user.Mail) error { return mail.ErrUndeliverable }
	r.requestToken(r.RequestReset, "ada@example.com")
	resent, err := r.ResendMail(t.Context(), user.ResendMailRequest{})
	require.NoError(t, err)
	require.EqualValues(t, 1, resent.Queued)
}
