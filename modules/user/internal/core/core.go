package core

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// Account is what the module keeps of a user. It never leaves the module; user.User does.
type Account struct {
	ID, Name, Email string
	PasswordHash    string
	Admin           bool
	// Roles are the program's own, sorted.
	Roles     []string
	Version   int64
	CreatedAt time.Time
	UpdatedAt time.Time
	// Orders are what the account has ordered. Only OrderChanged writes them.
	Orders Sums
	// EmailVerified and EmailUnconfirmed are explained at Addresses.
	EmailVerified, EmailUnconfirmed bool
}

// What a Store answers beside its own faults.
var (
	// ErrNotFound means there is no such row.
	ErrNotFound = errors.New("not found")
	// ErrEmailTaken means another account has the address.
	ErrEmailTaken = errors.New("email taken")
	// ErrKeyNameTaken means the account has an API key of this name.
	ErrKeyNameTaken = errors.New("name of an API key taken")
)

// Store keeps the rows. View reads, Update writes: what fn did is kept when fn and Update return nil, and never
// otherwise. Join runs fn in the transaction that ctx belongs to; whoever gets an error returns it.
type Store interface {
	View(ctx context.Context, fn func(context.Context, Rows) error) error
	Update(ctx context.Context, fn func(context.Context, Rows) error) error
	Join(ctx context.Context, fn func(context.Context, Rows) error) error
	// Shrink is Update for a write that adds no more than it removes. It is still taken when the disk is nearly full.
	Shrink(ctx context.Context, fn func(context.Context, Rows) error) error
}

// Rows are the operations inside View, Update and Join. Addresses are compared without regard to case.
type Rows interface {
	Account(ctx context.Context, id string) (Account, error)
	AccountByEmail(ctx context.Context, email string) (Account, error)
	AccountsAfter(ctx context.Context, id string, limit int) ([]Account, error)
	// Insert and Save keep everything but what was ordered.
	Insert(ctx context.Context, a Account) error
	Save(ctx context.Context, a Account) error
	// Remove removes an account with its orders and API keys.
	Remove(ctx context.Context, id string) error

	// AddOrder keeps an order unless it is kept already, and reports whether it did.
	AddOrder(ctx context.Context, o Order) (bool, error)
	Order(ctx context.Context, userID, id string) (Order, error)
	SaveOrder(ctx context.Context, o Order) error
	// Recount has Replace called on the sums of an account, at the end of the transaction. Where there is no such account,
	// its orders are removed then.
	Recount(ctx context.Context, userID string, was, is Sum) error
	// OrdersAfter returns orders beyond one, by account and id, with nothing but these; and RemoveOrder removes one.
	OrdersAfter(ctx context.Context, userID, id string, limit int) ([]Order, error)
	RemoveOrder(ctx context.Context, userID, id string) error

	SigningKeys(ctx context.Context) ([]SigningKey, error)
	PutSigningKey(ctx context.Context, k SigningKey) error
	RemoveSigningKey(ctx context.Context, id string) error

	APIKeyRows
	SessionRows
	RevocationRows
	GuessRows
}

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

// allow refuses whoever is neither the account itself nor an admin. It does not look whether the account exists, so
// that the answer tells nothing about it.
func allow(ctx context.Context, id string) error {
	p := contract.PrincipalOf(ctx)
	if p.Subject != "" && (p.Subject == id || p.Admin()) {
		return nil
	}
	return status.New(status.PermissionDenied, "", "only the account itself or an admin may do this")
}

// allowSignedIn is allow for what controls access to an account. It refuses API keys and the users of other issuers, whatever
// their scopes and roles are.
func allowSignedIn(ctx context.Context, id string) error {
	if p := contract.PrincipalOf(ctx); p.Key != "" || p.External() {
		return status.New(status.PermissionDenied, "sign_in_required", "an API key or a token of another issuer may not do this").
			With(status.DetailHint, "sign in with an email address and a password")
	}
	return allow(ctx, id)
}

// allowOwner is allowSignedIn without admins, but with granted modules.
func allowOwner(ctx context.Context, id string) error {
	if p := contract.PrincipalOf(ctx); p.Subject != id && !p.Module() {
		return status.New(status.PermissionDenied, "", "only the account itself may do this")
	}
	return allowSignedIn(ctx, id)
}

func allowAdmin(ctx context.Context) error {
	if contract.PrincipalOf(ctx).Admin() {
		return nil
	}
	return status.New(status.PermissionDenied, "", "only an admin may do this").
		With(status.DetailHint, "holon user promote EMAIL makes an admin, from the next sign-in on")
}

// public is the account as others see it.
func (a Account) public() user.User {
	u := user.User{
		ID: a.ID, Name: a.Name, Email: a.Email, CreatedAt: a.CreatedAt, UpdatedAt: a.UpdatedAt, Version: a.Version,
		EmailVerified: a.EmailVerified, Roles: a.allRoles(), OrderTotals: make(map[string]int64, len(a.Orders)),
	}
	for _, s := range a.Orders {
		u.OrderCount += s.Orders
		u.OrderTotals[s.Currency] = s.total()
	}
	return u
}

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
