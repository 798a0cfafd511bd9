package core

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"holon/transport/contract"
	"holon/transport/status"
)

// Settings are what an operator may change.
type Settings struct {
	// TokenTTL is how long an access token is good.
	TokenTTL time.Duration
	// KeyLead is how long a next key must have been published before it may sign.
	KeyLead time.Duration
	// Hashes is how many passwords are hashed at once; each takes 19 MiB.
	Hashes int
	// Guesses is how many wrong passwords an account takes before each further one has to wait; 0 bounds nothing.
	Guesses int
	// SessionTTL is how long a session lasts after the sign-in, and SessionIdle after the last refresh. 0 means the default.
	SessionTTL, SessionIdle time.Duration
	// Roles are the program's own.
	Roles []string
	// RequireVerified refuses a sign-in while the account's address is not verified.
	RequireVerified bool
	// Mails may be nil.
	Mails Mails
	// Log may be nil.
	Log *slog.Logger
	// Replicas says that other instances may work on the same store.
	Replicas bool
}

// Core is the module.
type Core struct {
	store    Store
	facts    Publisher
	settings Settings
	hasher   *hasher
	guesses  *guesses
	now      func() time.Time
}

// New returns the module's rules over a store. now is the clock, time.Now but in tests.
func New(store Store, facts Publisher, s Settings, now func() time.Time) (*Core, error) {
	if err := checkRoles(s.Roles); err != nil {
		return nil, err
	}
	s.SessionTTL, s.SessionIdle = cmp.Or(s.SessionTTL, DefaultSessionTTL), cmp.Or(s.SessionIdle, DefaultSessionIdle)
	s.Log = cmp.Or(s.Log, slog.New(slog.DiscardHandler))
	s.Mails = cmp.Or[Mails](s.Mails, noMails{})
	h, err := newHasher(s.Hashes, newHashMemory(), now)
	if err != nil {
		return nil, err
	}
	return &Core{store: store, facts: facts, settings: s, hasher: h, guesses: newGuesses(store, s, now), now: now}, nil
}

// stamp is the present as it is stored and sent: UTC with microseconds.
func (c *Core) stamp() time.Time { return c.now().UTC().Truncate(time.Microsecond) }

// failure gives the store's answers their meaning for a caller.
func failure(err error) error {
	switch {
	case errors.Is(err, ErrNotFound):
		return status.New(status.NotFound, "user_not_found", "there is no such user")
	case errors.Is(err, ErrEmailTaken):
		return status.New(status.Conflict, "email_taken", "another user has this e-mail address").
			With(status.DetailHint, "sign in instead, or use another address")
	default:
		return err
	}
}

// Publisher tells others what has happened.
type Publisher interface {
	// Publish adds a fact to the transaction that ctx belongs to: it is kept, and then reaches everybody who listens, or
	// undone with it. Whoever gets an error returns it.
	Publish(ctx context.Context, f contract.Fact) error
}

// Mails hears of the changes of an account that cause a mail or end a link. Each method joins the transaction of ctx.
type Mails interface {
	Registered(ctx context.Context, a Account, client string) error
	EmailChanged(ctx context.Context, a Account, former string) error
	PasswordChanged(ctx context.Context, a Account) error
	Removed(ctx context.Context, id string) error
}

// noMails stands in where Settings has no Mails.
type noMails struct{}

func (noMails) Registered(context.Context, Account, string) error { return nil }

func (noMails) EmailChanged(context.Context, Account, string) error { return nil }

func (noMails) PasswordChanged(context.Context, Account) error { return nil }

func (noMails) Removed(context.Context, string) error { return nil }
