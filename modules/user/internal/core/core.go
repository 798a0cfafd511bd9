package core

import (
	"github.com/google/uuid"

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
	// MaxConcurrentHashes is how many passwords are hashed at once; each takes 19 MiB.
	MaxConcurrentHashes int
	// MaxWrongAttempts is how many wrong passwords an account takes before each further one has to wait; 0 bounds nothing.
	MaxWrongAttempts int
	// SessionTTL is how long a session lasts after the sign-in, and SessionIdle after the last refresh. 0 means the default.
	SessionTTL, SessionIdle time.Duration
	// Roles are the program's own.
	Roles []string
	// RequireVerified refuses a sign-in while the account's address is not verified.
	RequireVerified bool
	MailQueue       MailQueue
	// Log may be nil.
	Log *slog.Logger
	// HasReplicas says that other instances may work on the same store.
	HasReplicas bool
}

// Core joins the parts of the module, because the generated handlers need one value with all methods. It has no logic of its own,
// and no part refers back to it.
type Core struct {
	*Accounts
	*Passwords
	*Sessions
	*Roles
	*APIKeys
	*SigningKeys
	*Revocations
	// Addresses serves package links, and OrderTotals handles the order module's events.
	Addresses   *Addresses
	OrderTotals *OrderTotals
}

// New builds the parts of the module and connects them. clock is time.Now, except in tests.
func New(stores Stores, publisher Publisher, s Settings, clock func() time.Time) (*Core, error) {
	if err := validateDeclaredRoles(s.Roles); err != nil {
		return nil, err
	}
	hasher, err := newHasher(s.MaxConcurrentHashes, newHashMemory(), clock)
	if err != nil {
		return nil, err
	}
	// Times are stored and sent in UTC, with microseconds.
	now := func() time.Time { return clock().UTC().Truncate(time.Microsecond) }
	guesses := newAttemptLimiter(stores.Attempts, s, clock)
	auth := &authenticator{store: stores.Accounts, hasher: hasher, attempts: guesses}
	revocations := &Revocations{store: stores.Revocations, now: now}
	sessions := &Sessions{
		store: stores.Accounts, auth: auth, revocations: revocations, now: now, log: cmp.Or(s.Log, slog.New(slog.DiscardHandler)),
		ttl: cmp.Or(s.SessionTTL, DefaultSessionTTL), idleTTL: cmp.Or(s.SessionIdle, DefaultSessionIdle),
		tokenTTL: s.TokenTTL, requireVerified: s.RequireVerified,
	}
	passwords := &Passwords{store: stores.Accounts, auth: auth, hasher: hasher, attempts: guesses, sessions: sessions, mails: s.MailQueue}
	return &Core{
		Accounts: &Accounts{
			store: stores.Accounts, auth: auth, hasher: hasher, attempts: guesses, sessions: sessions, mails: s.MailQueue, publisher: publisher, now: now,
		},
		Passwords: passwords, Sessions: sessions, Revocations: revocations,
		Roles:       &Roles{store: stores.Accounts, revocations: revocations, declared: s.Roles},
		APIKeys:     &APIKeys{store: stores.APIKeys, revocations: revocations, now: now},
		SigningKeys: &SigningKeys{store: stores.SigningKeys, now: now, leadTime: s.KeyLead, tokenTTL: s.TokenTTL},
		Addresses:   &Addresses{store: stores.Accounts, passwords: passwords, publisher: publisher, now: now},
		OrderTotals: &OrderTotals{store: stores.Orders},
	}, nil
}

// StatusError gives the store's answers their meaning for a caller.
func StatusError(err error) error {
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

// MailQueue hears of the changes of an account that cause a mail or end a link. Each method joins the transaction of ctx.
type MailQueue interface {
	Registered(ctx context.Context, a Account, client string) error
	EmailChanged(ctx context.Context, a Account, former string) error
	PasswordChanged(ctx context.Context, a Account) error
	Removed(ctx context.Context, id string) error
}

// newID returns a UUIDv7, so that IDs sort by the time of their creation. It cannot fail, because crypto/rand never does.
func newID() uuid.UUID { return uuid.Must(uuid.NewV7()) }

// parsePage validates the limit and the cursor of a request for a page of the named list.
func parsePage(list string, requestedLimit int, cursor string) (limit int, after string, err error) {
	if limit, err = contract.PageLimit(requestedLimit); err != nil {
		return 0, "", status.New(status.Invalid, "", "%v", err)
	}
	if after, err = contract.DecodeCursor(list, cursor); err != nil {
		return 0, "", status.New(status.Invalid, "invalid_cursor", "the cursor is %v", err).
			With(status.DetailHint, "use next_cursor of the previous page, unchanged")
	}
	return limit, after, nil
}
