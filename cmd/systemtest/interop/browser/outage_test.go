package browser

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"

	"holon/cmd"
	"holon/cmd/internal/process/nodetest"
	"holon/modules"
	"holon/modules/mail"
	"holon/modules/runtime/messaging/mailer/smtptest"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
)

// TestMailOutage checks that the map and the Events page name jobs that wait for the mail server, until it takes mail again.
func TestMailOutage(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var mended atomic.Bool
	server := smtptest.Start(t, smtptest.Config{Refuse: func(smtptest.Message) error {
		if mended.Load() {
			return nil
		}
		return &smtp.SMTPError{Code: 454, Message: "Daily message quota exceeded"}
	}})
	admin := nodetest.ReserveAddr(t)
	n, err := cmd.Program{Name: "shop", Modules: []modules.Module{invitingModule()}}.Start(t.Context(), cmd.StartOptions{
		Log: slog.New(slog.DiscardHandler),
		Settings: map[string]string{
			"name": "a", "data.dir": t.TempDir(), "data.min_free": "0", "smtp.addr": server.Addr, "smtp.from": "host@example.com",
			"admin.addr": admin, "node.addr": "127.0.0.1:0", "gossip.addr": "127.0.0.1:0",
		},
	})
	require.NoError(t, err)
	defer func() { require.NoError(t, n.Stop()) }()

	b := newTab(t, 1280, false)
	defer b.close()
	b.open("http://" + admin + "/console/")
	b.awaitText(".verdict.bad", "2 events are postponed for party.jobs")
	b.awaitText(".verdict.bad", "Daily message quota exceeded")
	b.awaitText("[data-box=party].troubled", "2 failing")
	b.saveWideAndNarrow("outage-map")
	evalJS[any](b, "location.hash = '#/events'")
	b.awaitText(".reason", "2 postponed")
	b.awaitText(".reason", "Daily message quota exceeded")
	b.saveWideAndNarrow("outage-events")

	mended.Store(true)
	evalJS[any](b, "location.hash = '#/'")
	b.awaitText(".verdict", "All is well.")
	require.Empty(t, b.takeErrors())
}

// invitingModule starts two jobs that send a mail, a second after its own start.
func invitingModule() modules.Module {
	type guest struct{ Email string }
	wasInvited := contract.Topic[guest]{Name: "party.invited", Schema: 1, Key: func(g guest) string { return g.Email }}
	var hasInvited atomic.Bool
	schedules := func(db *sql.DB, outbox *events.Outbox) []schedule.Schedule {
		invite := func(ctx context.Context) error {
			return errors.Join(outbox.Publish(ctx, wasInvited.Fact(guest{"ada@example.com"})), outbox.Publish(ctx, wasInvited.Fact(guest{"max@example.com"})))
		}
		return []schedule.Schedule{{Name: "party.invite", Cron: "@every 1s", Run: func(ctx context.Context) error {
			if hasInvited.Swap(true) {
				return nil
			}
			return storage.Transact(ctx, db, invite)
		}}}
	}
	return modules.New(contract.Contract{Module: "party", Major: 1, Topics: []contract.AnyTopic{wasInvited}},
		modules.Database(nil), modules.Schedules(schedules),
		modules.Job(wasInvited, func(ctx context.Context, g guest, sender mail.Sender) error {
			return sender.Send(ctx, mail.Message{To: []string{g.Email}})
		}))
}
