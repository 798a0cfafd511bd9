package mail_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules"
	"holon/modules/mail"
	"holon/modules/modulestest"
	"holon/modules/runtime/messaging/mailer/smtptest"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type guest struct{ Email, Host string }

var (
	wasInvited = contract.Topic[guest]{Name: "party.invited", Schema: 1, Key: func(g guest) string { return g.Email }}
	remind     = steps.Flow[guest]{Name: "party.remind", Key: func(g guest) string { return g.Email }}
)

// party is a module that sends mail from a job and from a step. The test uses its fields in place of a contract.
type party struct {
	db     *sql.DB
	outbox *events.Outbox
	runs   *steps.Store
	sender mail.Sender
}

// startParty starts the module after the others.
func startParty(t *testing.T, mode modulestest.Mode, others []modules.Module, options ...modulestest.Option) (*modulestest.Node, *party) {
	p := new(party)
	newParty := func(db *sql.DB, outbox *events.Outbox, runs *steps.Store, sender mail.Sender) *party {
		*p = party{db, outbox, runs, sender}
		return p
	}
	m := modules.New(contract.Contract{Module: "party", Major: 1, Topics: []contract.AnyTopic{wasInvited}}, newParty, modules.Database(nil),
		modules.Job(wasInvited, (*party).mailInvitation), modules.Flow(remind, (*party).remindGuest))
	return modulestest.Start(t, mode, append(others, m), options...), p
}

func (p *party) mailInvitation(ctx context.Context, g guest) error {
	return p.sender.Send(ctx, mail.Message{To: []string{g.Email}, Subject: "Come\r\nalong", Attachments: []mail.Attachment{{Name: "map", Data: []byte("x")}}})
}

// remindGuest tells the host, in a Final step, if the guest cannot be reached.
func (p *party) remindGuest(r *steps.Run, g guest) error {
	mailTo := func(ctx context.Context, once contract.Once, address string) error {
		return p.sender.Send(ctx, mail.Message{To: []string{address}, Subject: "Reminder", ID: once.Key})
	}
	err := steps.Exec(r, "guest", mailTo, g.Email)
	if errors.Is(err, mail.ErrUndeliverable) {
		return steps.Exec(r, "host", mailTo, cmp.Or(g.Host, "host@example.com"), steps.Final())
	}
	return err
}

func (p *party) invite(t *testing.T, email string) {
	t.Helper()
	require.NoError(t, storage.Transact(t.Context(), p.db, func(ctx context.Context) error { return p.outbox.Publish(ctx, wasInvited.Fact(guest{Email: email})) }))
}

func (p *party) remind(t *testing.T, g guest) {
	t.Helper()
	require.NoError(t, storage.Transact(t.Context(), p.db, func(ctx context.Context) error {
		_, err := remind.Start(ctx, p.runs, g)
		return err
	}))
}

func TestMailboxInEveryMode(t *testing.T) {
	t.Parallel()
	for _, mode := range modulestest.Modes() {
		t.Run(mode.Name, func(t *testing.T) {
			if mode != modulestest.Wire {
				testenv.Slow(t)
			}
			t.Parallel()
			n, p := startParty(t, mode, nil)
			p.invite(t, "ada@example.com")
			n.AwaitEvents(t)
			require.Equal(t, []mail.Message{{To: []string{"ada@example.com"}, Subject: "Come along",
				Attachments: []mail.Attachment{{Name: "map", ContentType: "application/octet-stream", Data: []byte("x")}}}}, n.Mails(t))

			n.Restart(t, "party")
			p.remind(t, guest{Email: "not an address"})
			n.Advance(t, 0)
			require.Len(t, n.Mails(t), 2)
			require.Equal(t, []string{"host@example.com"}, n.Mails(t)[1].To, "the flow has got ErrUndeliverable")
		})
	}
}

func TestJobsAndStepsOutlastAnOutage(t *testing.T) {
	t.Parallel()
	withoutRetries := modulestest.Delivery(func(s *model.Settings) { s.Retry = []time.Duration{} })
	n, p := startParty(t, modulestest.InProcess, nil, withoutRetries)
	n.WithdrawMail()
	p.invite(t, "ada@example.com")
	p.remind(t, guest{Email: "max@example.com"})
	n.Advance(t, 10*time.Second)
	require.Empty(t, n.Mails(t))
	n.ServeMail()
	n.Advance(t, time.Minute)
	require.Len(t, n.AwaitMails(t, 2), 2)
}

func TestRefusedRecipientParksTheJobAtOnce(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Config{})
	var log strings.Builder
	n, p := startParty(t, modulestest.InProcess, nil, modulestest.MailServer(server.Addr, "host@example.com"),
		modulestest.Log(slog.New(slog.NewTextHandler(&log, nil))))
	p.invite(t, "unknown@example.com")
	p.invite(t, "ada@example.com")
	n.AwaitEvents(t)
	require.Equal(t, "ada@example.com", server.Next(t).To)
	require.Empty(t, n.Mails(t))

	parked, err := n.Events().List(t.Context(), model.Filter{State: model.Parked})
	require.NoError(t, err)
	require.Len(t, parked, 1)
	require.Equal(t, 1, parked[0].Attempts)
	require.Contains(t, parked[0].Reason, "no such mailbox: RECIPIENT-1")
	n.Stop()
	require.Contains(t, log.String(), "mail_undeliverable")
}

// A refusal that does not blame the recipient is tried again for a day. Other mails go out meanwhile.
func TestRefusedMailIsRetriedForADay(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Config{Refuse: func(m smtptest.Message) error {
		if m.To == "ada@example.com" {
			return nil
		}
		return &smtp.SMTPError{Code: 554, Message: "spam"}
	}})
	n, p := startParty(t, modulestest.InProcess, nil, modulestest.MailServer(server.Addr, "host@example.com"), modulestest.AllowParkedRuns())
	requireState := func(parkedJobs int, isRunOpen bool) {
		t.Helper()
		parked, err := n.Events().List(t.Context(), model.Filter{State: model.Parked})
		require.NoError(t, err)
		require.Len(t, parked, parkedJobs)
		state, err := remind.State(t.Context(), p.runs, "max@example.com")
		require.NoError(t, err)
		require.Equal(t, isRunOpen, state.Status == steps.Waiting, state.Status)
	}
	p.invite(t, "max@example.com")
	p.remind(t, guest{Email: "max@example.com"})
	n.Advance(t, 24*time.Hour)
	requireState(0, true)
	p.invite(t, "ada@example.com")
	require.Equal(t, "ada@example.com", server.Next(t).To)
	n.Advance(t, 7*time.Hour)
	requireState(1, false)
}

func TestDeferredMailWaitsAlone(t *testing.T) {
	t.Parallel()
	var isDeferred atomic.Bool
	isDeferred.Store(true)
	server := smtptest.Start(t, smtptest.Config{Refuse: func(m smtptest.Message) error {
		if m.To == "max@example.com" && isDeferred.Load() {
			return &smtp.SMTPError{Code: 451, Message: "greylisted"}
		}
		return nil
	}})
	withoutRetries := modulestest.Delivery(func(s *model.Settings) { s.Retry = []time.Duration{} })
	n, p := startParty(t, modulestest.InProcess, nil, modulestest.MailServer(server.Addr, "host@example.com"), withoutRetries)
	p.invite(t, "max@example.com")
	n.Advance(t, 0)
	p.invite(t, "ada@example.com")
	require.Equal(t, "ada@example.com", server.Next(t).To)
	isDeferred.Store(false)
	require.Equal(t, "max@example.com", server.Next(t).To)
}

func TestUndeliverableMailOfAFinalStepParksItsRun(t *testing.T) {
	t.Parallel()
	n, p := startParty(t, modulestest.InProcess, nil, modulestest.AllowParkedRuns())
	p.remind(t, guest{Email: "no address", Host: "no address either"})
	n.Advance(t, 0)
	state, err := remind.State(t.Context(), p.runs, "no address")
	require.NoError(t, err)
	require.Equal(t, steps.Parked, state.Status)
	require.Contains(t, state.Problem, "not an email address")
	require.Equal(t, 1, state.Steps[1].Attempts)
}

func TestSendingInATransactionIsRefused(t *testing.T) {
	t.Parallel()
	n, p := startParty(t, modulestest.InProcess, nil)
	err := storage.Transact(t.Context(), p.db, func(ctx context.Context) error { return p.mailInvitation(ctx, guest{Email: "ada@example.com"}) })
	require.Equal(t, status.Internal, status.CodeOf(err))
	require.ErrorContains(t, err, "send the mail from its modules.Job")
	require.Empty(t, n.Mails(t))
}

type ownSender struct{ mail.Sender }

func TestModuleMayProvideItsOwnSender(t *testing.T) {
	t.Parallel()
	var got mail.Sender
	m := modules.New(contract.Contract{Module: "party", Major: 1}, func() mail.Sender { return ownSender{} },
		modules.Run(func(s mail.Sender) modules.Runner {
			got = s
			return nil
		}))
	modulestest.Start(t, modulestest.InProcess, []modules.Module{m})
	require.Equal(t, ownSender{}, got)
}

func userMail(change func(*userfx.MailSettings)) modulestest.Option {
	return modulestest.Settings("user", func(s *userfx.Settings) { change(&s.Mail) })
}

// requestReset makes the user module send a link to a new account.
func requestReset(t *testing.T, n *modulestest.Node, email string) {
	t.Helper()
	_, err := modulestest.Client[user.Service](n, "user", contract.Gateway).
		Register(t.Context(), user.RegisterRequest{Name: "Ada", Email: email, Password: modulestest.Password})
	require.NoError(t, err)
	_, err = modulestest.Client[user.Links](n, "user", contract.Gateway).RequestReset(t.Context(), user.LinkRequest{Email: email})
	require.NoError(t, err)
}

func TestUserModuleSharesTheClient(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const site = "https://shop.test"
	accounts := func() []modules.Module { return []modules.Module{userfx.Module()} }

	t.Run("the mailbox", func(t *testing.T) {
		n, _ := startParty(t, modulestest.Wire, accounts())
		requestReset(t, n, "ada@example.com")
		require.Contains(t, n.AwaitMails(t, 1)[0].Text, "#token=")
		files, err := filepath.Glob(filepath.Join(n.Dir, "mail", "*-reset.eml"))
		require.NoError(t, err)
		require.Len(t, files, 1)
	})
	t.Run("the section smtp", func(t *testing.T) {
		server := smtptest.Start(t, smtptest.Config{})
		n, _ := startParty(t, modulestest.InProcess, accounts(), modulestest.MailServer(server.Addr, "host@example.com"),
			userMail(func(s *userfx.MailSettings) { s.URL = site }))
		requestReset(t, n, "ada@example.com")
		require.Contains(t, server.Next(t).Body, site)
	})
	t.Run("the section smtp without an address for links", func(t *testing.T) {
		server := smtptest.Start(t, smtptest.Config{})
		var log strings.Builder
		n, p := startParty(t, modulestest.InProcess, accounts(), modulestest.MailServer(server.Addr, "host@example.com"),
			modulestest.Log(slog.New(slog.NewTextHandler(&log, nil))))
		p.invite(t, "max@example.com")
		require.Equal(t, "max@example.com", server.Next(t).To)
		requestReset(t, n, "ada@example.com")
		require.Contains(t, n.AwaitMails(t, 1)[0].Text, "http://127.0.0.1", "a link to loopback stays on this machine")
		n.Stop()
		require.Regexp(t, "level=WARN .*set user.url", log.String())
	})
}
