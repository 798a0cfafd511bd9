package core_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store"
	"holon/transport/contract"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// clock is a time that only the test moves.
type clock struct{ at atomic.Pointer[time.Time] }

func newClock() *clock {
	c := &clock{}
	start := time.Date(2026, 3, 1, 12, 0, 0, 123456789, time.FixedZone("elsewhere", 3600))
	c.at.Store(&start)
	return c
}

func (c *clock) now() time.Time { return *c.at.Load() }

func (c *clock) pass(d time.Duration) {
	next := c.now().Add(d)
	c.at.Store(&next)
}

// openStore opens the module's real store in a folder of its own.
func openStore(t testing.TB) core.Stores {
	t.Helper()
	db, err := moduledb.New(moduledb.Params{
		Module: "user", Dir: t.TempDir(), Migrations: store.Migrations, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	eventlog.New(db) // a migration reads its tables
	s := store.New(db)
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	return s
}

// funcPublisher is a Publisher made of a function. Without a function, it discards all events.
type funcPublisher struct {
	publish func(context.Context, contract.Fact) error
}

func (a funcPublisher) Publish(ctx context.Context, f contract.Fact) error {
	if a.publish == nil {
		return nil
	}
	return a.publish(ctx, f)
}

// asUser returns the context of a user who has signed in recently, by any clock of the tests.
func asUser(t testing.TB, id string) context.Context {
	t.Helper()
	return contract.WithPrincipal(t.Context(), contract.Principal{Subject: id, SignedInAt: time.Now().AddDate(100, 0, 0)})
}

// start returns a started core over the real store.
func start(t *testing.T, s core.Stores, c *clock, settings core.Settings) *core.Core {
	t.Helper()
	if settings.MaxConcurrentHashes == 0 {
		settings.MaxConcurrentHashes = 2
	}
	u, err := newCore(s, funcPublisher{}, settings, c.now)
	require.NoError(t, err)
	require.NoError(t, u.EnsureKeys(t.Context()))
	return u
}

// newCore is core.New for a module that sends no mail.
func newCore(s core.Stores, p core.Publisher, settings core.Settings, now func() time.Time) (*core.Core, error) {
	settings.MailQueue = noMails{}
	return core.New(s, p, settings, now)
}

type noMails struct{}

func (noMails) AccountRegistered(context.Context, core.Account, string, string) error    { return nil }
func (noMails) EmailChangeRequested(context.Context, core.Account, string, string) error { return nil }
func (noMails) EmailChanged(context.Context, core.Account, string) error                 { return nil }
func (noMails) PasswordChanged(context.Context, core.Account) error                      { return nil }
func (noMails) SignInChanged(context.Context, core.Account) error                        { return nil }
func (noMails) AccountRemoved(context.Context, string) error                             { return nil }
