package core

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"time"

	"holon/modules/org"
	"holon/transport/contract"
	"holon/transport/status"
)

// Core bundles the module's services, such as Accounts and Sessions, into one value. The generated RPC handlers need a single value
// that has all methods. Core has no logic of its own, and no service refers back to it.
type Core struct {
	*Accounts
	*Passwords
	*Sessions
	*Devices
	*Roles
	*APIKeys
	*SigningKeys
	*Revocations
	*Suspensions
	*Importer
	// Addresses verifies email addresses and resets passwords when a user opens a mailed link. OrderTotals updates each user's order
	// count and totals from the order module's events.
	Addresses   *AddressVerifier
	OrderTotals *OrderTotals
	// SignIns and Tickets serve the sign-ins with factors and providers.
	SignIns *SignIns
	Tickets *Tickets
}

// Settings configure the parts of the module. Package userfx fills them from the configuration and the program's options.
type Settings struct {
	// TokenTTL is how long an access token is valid.
	TokenTTL time.Duration
	// KeyLead is how long a new signing key must have been published before it may sign tokens, so that gateways can fetch it first.
	KeyLead time.Duration
	// MaxConcurrentHashes is how many passwords are hashed at once. Each hash takes 19 MiB.
	MaxConcurrentHashes int
	// MaxWrongAttempts is how many wrong passwords an account allows before each further attempt has to wait. 0 means no limit.
	MaxWrongAttempts int
	// MaxWrongAttemptsPerIP is the same for all wrong passwords from one IP address. 0 means clientLimitFactor times MaxWrongAttempts.
	MaxWrongAttemptsPerIP int
	// SessionTTL is how long a session lasts after the sign-in, and SessionIdle how long after the last refresh. 0 means the default.
	SessionTTL, SessionIdle time.Duration
	// RecentSignIn is how long a sign-in counts as recent. 0 means the default.
	RecentSignIn time.Duration
	// Roles are the custom roles that the program defines, such as "editor".
	Roles []string
	AccountPolicy
	// MailQueue queues the mails that changes of an account cause. It must not be nil.
	MailQueue MailQueue
	// Owners is the org module, which may refuse the deletion of an account. It is nil in a program without that module.
	Owners org.Owners
	// Log is the module's logger. It may be nil.
	Log *slog.Logger
	// HasReplicas is true if other instances of the module may use the same database.
	HasReplicas bool
}

// AccountPolicy says who may create an account, when an email address counts, and what a sign-in needs.
type AccountPolicy struct {
	// SignUpClosed lets only admins and permitted modules create accounts.
	SignUpClosed bool
	// SignUpOpened lets anybody create an account, even by a request that is closed by default.
	SignUpOpened bool
	// VerifyNewEmail keeps a changed address pending until its link is used.
	VerifyNewEmail bool
	// RequireVerified rejects a sign-in while the account's address is not verified.
	RequireVerified bool
	// RequireSecondFactor gives no session to an account without a second factor.
	RequireSecondFactor bool
}

// IsSignUpClosed reports whether only admins may create accounts. closedByDefault is as in user.RegisterRequest.
func (p AccountPolicy) IsSignUpClosed(closedByDefault bool) bool {
	return p.SignUpClosed || closedByDefault && !p.SignUpOpened
}

// Publisher publishes the module's events. The module's outbox implements it.
type Publisher interface {
	// Publish adds an event to the transaction of ctx. Subscribers receive the event only if that transaction commits. The caller must
	// return any error, so that the transaction rolls back.
	Publish(ctx context.Context, f contract.Fact) error
}

// ErrTooManyMails means that a rate limit has prevented a mail.
var ErrTooManyMails = status.New(status.Exhausted, "too_many_mails", "too many mails were requested for this address or by this client").
	With(status.DetailHint, "no mail was sent: use the link in an earlier mail, or try again later")

// MailQueue reacts to account changes: it queues mails, and invalidates outdated password reset and verification links. Each method
// runs in the transaction of ctx. links.Queue implements MailQueue.
type MailQueue interface {
	// AccountRegistered and EmailChangeRequested fail with ErrTooManyMails if a rate limit prevents the mail with the link.
	AccountRegistered(ctx context.Context, a Account, client, host string) error
	EmailChangeRequested(ctx context.Context, a Account, client, host string) error
	EmailChanged(ctx context.Context, a Account, former string) error
	PasswordChanged(ctx context.Context, a Account) error
	SignInChanged(ctx context.Context, a Account) error
	AccountRemoved(ctx context.Context, id string) error
}

// New builds the parts of the module and connects them. clock is time.Now, except in tests.
func New(stores Stores, publisher Publisher, s Settings, clock func() time.Time) (*Core, error) {
	if err := validateCustomRoleNames(s.Roles); err != nil {
		return nil, err
	}
	hasher, err := newPasswordHasher(s.MaxConcurrentHashes, hashMemoryKiB(), clock)
	if err != nil {
		return nil, err
	}
	// Times are stored and sent in UTC, with microseconds.
	now := func() time.Time { return clock().UTC().Truncate(time.Microsecond) }
	attempts := newWrongPasswordLimiter(stores.Attempts, s, clock)
	tickets := &Tickets{store: stores.Accounts, now: now}
	devices := &Devices{store: stores.Accounts, tickets: tickets, now: now}
	auth := &passwordAuthenticator{store: stores.Accounts, hasher: hasher, attempts: attempts, devices: devices}
	revocations := &Revocations{store: stores.Revocations, now: now}
	sessions := &Sessions{
		store: stores.Accounts, auth: auth, revocations: revocations, now: now, log: cmp.Or(s.Log, slog.New(slog.DiscardHandler)),
		ttl: cmp.Or(s.SessionTTL, DefaultSessionTTL), idleTTL: cmp.Or(s.SessionIdle, DefaultSessionIdle),
		tokenTTL: s.TokenTTL, recentSignIn: cmp.Or(s.RecentSignIn, DefaultRecentSignIn), policy: s.AccountPolicy, tickets: tickets,
	}
	passwords := &Passwords{store: stores.Accounts, auth: auth, hasher: hasher, attempts: attempts, sessions: sessions, mails: s.MailQueue}
	accounts := &Accounts{
		store: stores.Accounts, auth: auth, hasher: hasher, attempts: attempts, sessions: sessions, mails: s.MailQueue, publisher: publisher, now: now,
		policy: s.AccountPolicy, owners: s.Owners,
	}
	roles := &Roles{store: stores.Accounts, revocations: revocations, declared: s.Roles}
	return &Core{
		Accounts: accounts, Passwords: passwords, Sessions: sessions, Devices: devices, Revocations: revocations, Roles: roles,
		Suspensions: &Suspensions{store: stores.Accounts, sessions: sessions},
		Importer:    &Importer{store: stores.Imports, roles: roles, hasher: hasher, publisher: publisher, now: now},
		APIKeys:     &APIKeys{store: stores.APIKeys, revocations: revocations, now: now},
		SigningKeys: &SigningKeys{store: stores.SigningKeys, now: now, leadTime: s.KeyLead, tokenTTL: s.TokenTTL},
		Addresses:   &AddressVerifier{store: stores.Accounts, accounts: accounts, passwords: passwords, publisher: publisher, now: now},
		OrderTotals: &OrderTotals{store: stores.Orders},
		SignIns:     &SignIns{store: stores.Accounts, accounts: accounts, sessions: sessions, passwords: passwords, mails: s.MailQueue},
		Tickets:     tickets,
	}, nil
}

// ToStatusError turns ErrNotFound and ErrEmailTaken into the errors that the contract names. It returns other errors unchanged.
func ToStatusError(err error) error {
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

// parsePageRequest validates the limit and the cursor of a request for a page of the named list.
func parsePageRequest(list string, requestedLimit int, cursor string) (limit int, after string, err error) {
	if limit, err = contract.PageLimit(requestedLimit); err != nil {
		return 0, "", err
	}
	after, err = contract.DecodeCursor(list, cursor)
	return limit, after, err
}

func randomBytes(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b) // crypto/rand never fails
	return b
}
