package core

import (
	"cmp"
	"context"
	"errors"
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

// Profile is the account as others see it.
func (a Account) Profile() user.User {
	u := user.User{
		ID: a.ID, Name: a.Name, Email: a.Email, CreatedAt: a.CreatedAt, UpdatedAt: a.UpdatedAt, Version: a.Version,
		EmailVerified: a.EmailVerified, Roles: a.allRoles(), OrderTotals: make(map[string]int64, len(a.Orders)),
	}
	for _, s := range a.Orders {
		u.OrderCount += s.Orders
		u.OrderTotals[s.Currency] = s.cappedTotal()
	}
	return u
}

// allRoles returns the admin role, if the account has it, and the program's own.
func (a Account) allRoles() []string {
	var roles []string
	if a.Admin {
		roles = []string{contract.RoleAdmin}
	}
	return append(roles, a.Roles...)
}

// checkPasswordUnchanged returns errWrongPassword if the password has changed since a was read: a hash takes long enough for that.
func (a Account) checkPasswordUnchanged(current Account) error {
	if current.PasswordHash != a.PasswordHash {
		return errWrongPassword
	}
	return nil
}

// setEmail gives the account an address. proven is the account whose password came with it, or nil.
func (a *Account) setEmail(email string, proven *Account) {
	if email != a.Email {
		a.Email, a.EmailVerified, a.EmailUnconfirmed = email, false, true
	}
	if proven != nil && proven.PasswordHash == a.PasswordHash {
		a.EmailUnconfirmed = false
	}
}

// changeEvent returns the event that reports the account's current version.
func (a Account) changeEvent() user.Changed {
	return user.Changed{ID: a.ID, Version: a.Version, At: a.UpdatedAt}
}

// AccountReader finds accounts. Both methods return ErrNotFound if there is no such account.
type AccountReader interface {
	ByID(ctx context.Context, id string) (Account, error)
	// ByEmail ignores the case of the address.
	ByEmail(ctx context.Context, email string) (Account, error)
}

// accountLookup finds an account by a key. It is byID or byEmail.
type accountLookup func(ctx context.Context, accounts AccountReader, key string) (Account, error)

func byID(ctx context.Context, accounts AccountReader, id string) (Account, error) {
	return accounts.ByID(ctx, id)
}

func byEmail(ctx context.Context, accounts AccountReader, email string) (Account, error) {
	return accounts.ByEmail(ctx, email)
}

// AccountRows are the operations on the table of accounts.
type AccountRows interface {
	AccountReader
	// ListAfter returns up to limit accounts whose IDs are greater than id, sorted by ID.
	ListAfter(ctx context.Context, id string, limit int) ([]Account, error)
	// Insert and Save do not write Account.Orders. They return ErrEmailTaken if another account has the address.
	Insert(ctx context.Context, a Account) error
	Save(ctx context.Context, a Account) error
	// Remove removes an account with its orders and API keys.
	Remove(ctx context.Context, id string) error
}

// Accounts creates, reads, changes and deletes accounts, and publishes an event for each change of a profile.
type Accounts struct {
	store     Store[AccountTables]
	auth      *authenticator
	hasher    *hasher
	attempts  *attemptLimiter
	sessions  *Sessions
	mails     MailQueue
	publisher Publisher
	now       func() time.Time
}

// Register makes an account.
func (a *Accounts) Register(ctx context.Context, req user.RegisterRequest) (user.User, error) {
	if err := cmp.Or(validateName(req.Name, user.MaxName), ValidateEmail(req.Email), validatePassword(req.Password)); err != nil {
		return user.User{}, err
	}
	// Whoever hears that an address is taken has learnt that it has an account, so that is bounded like a guess.
	attempt, err := a.attempts.begin(ctx, "", req.Client)
	if err != nil {
		return user.User{}, err
	}
	// The hash is made before the transaction: it takes longer than everything else together.
	hash, err := a.hasher.hash(ctx, req.Password, requester{names: []string{"client " + ClientKey(req.Client)}})
	if err != nil {
		return user.User{}, err
	}
	// A refusal after the insert would reveal that the address is taken, so the limit is checked again before it.
	if _, err := a.attempts.begin(ctx, "", req.Client); err != nil {
		return user.User{}, err
	}
	now := a.now()
	account := Account{
		ID: newID().String(), Name: req.Name, Email: req.Email, PasswordHash: hash, Version: 1, CreatedAt: now, UpdatedAt: now,
	}
	err = a.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		if err := db.Accounts.Insert(ctx, account); err != nil {
			return err
		}
		if err := a.mails.Registered(ctx, account, req.Client); err != nil {
			return err
		}
		return a.publisher.Publish(ctx, user.WasCreated.Fact(account.changeEvent()))
	})
	if errors.Is(err, ErrEmailTaken) {
		err = cmp.Or(attempt.finish(ctx, false), err)
	}
	if err != nil {
		return user.User{}, StatusError(err)
	}
	return account.Profile(), nil
}

// Get returns an account to itself or an admin.
func (a *Accounts) Get(ctx context.Context, req user.GetRequest) (user.User, error) {
	if err := requireSelfOrAdmin(ctx, req.ID); err != nil {
		return user.User{}, err
	}
	account, err := readAccount(ctx, a.store, byID, req.ID)
	if err != nil {
		return user.User{}, StatusError(err)
	}
	return account.Profile(), nil
}

// The methods in this file check no principal: the contract lets only operators call them.

// Find returns the account with an address.
func (a *Accounts) Find(ctx context.Context, req user.FindRequest) (user.User, error) {
	account, err := readAccount(ctx, a.store, byEmail, req.Email)
	if err != nil {
		return user.User{}, StatusError(err)
	}
	return account.Profile(), nil
}

// Exists tells modules whether there is such an account.
func (a *Accounts) Exists(ctx context.Context, req user.ExistsRequest) (user.ExistsReply, error) {
	err := a.store.View(ctx, func(ctx context.Context, db AccountTables) error {
		_, err := db.Accounts.ByID(ctx, req.ID)
		return err
	})
	if errors.Is(err, ErrNotFound) {
		return user.ExistsReply{}, nil
	}
	return user.ExistsReply{Exists: err == nil}, err
}

// List returns accounts to an admin, oldest first: ids are UUIDv7 and grow with time.
func (a *Accounts) List(ctx context.Context, req user.ListRequest) (user.Page, error) {
	if err := requireAdmin(ctx); err != nil {
		return user.Page{}, err
	}
	return a.ListAccounts(ctx, req)
}

const accountListName = "users"

// ListAccounts checks no principal: the contract lets only operators call it.
func (a *Accounts) ListAccounts(ctx context.Context, req user.ListRequest) (user.Page, error) {
	limit, after, err := parsePage(accountListName, req.Limit, req.Cursor)
	if err != nil {
		return user.Page{}, err
	}
	var found []Account
	err = a.store.View(ctx, func(ctx context.Context, db AccountTables) (err error) {
		found, err = db.Accounts.ListAfter(ctx, after, limit+1)
		return err
	})
	if err != nil {
		return user.Page{}, err
	}
	page := user.Page{Items: []user.User{}}
	if len(found) > limit {
		found, page.NextCursor = found[:limit], contract.EncodeCursor(accountListName, found[limit-1].ID)
	}
	for _, account := range found {
		page.Items = append(page.Items, account.Profile())
	}
	return page, nil
}

// Update changes the profile. Setting a field to what it is already changes nothing, not even the version.
func (a *Accounts) Update(ctx context.Context, req user.UpdateRequest) (user.User, error) {
	if err := requireSelfOrAdmin(ctx, req.ID); err != nil {
		return user.User{}, err
	}
	if req.Name != nil {
		if err := validateName(*req.Name, user.MaxName); err != nil {
			return user.User{}, err
		}
	}
	var attempt passwordAttempt
	if req.Email != nil {
		err := ValidateEmail(*req.Email)
		if err == nil {
			attempt, err = a.attempts.begin(ctx, "", req.Client) // as in Register, the answer may reveal that the address is taken
		}
		if err != nil {
			return user.User{}, err
		}
	}
	var proven *Account
	if req.CurrentPassword != "" {
		account, err := a.auth.verifyByID(ctx, req.ID, req.CurrentPassword, req.Client)
		if err != nil {
			return user.User{}, StatusError(err)
		}
		proven = &account
	}
	var after Account
	err := a.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		before, err := readAtVersion(ctx, db.Accounts, req.ID, req.IfVersion)
		if err != nil {
			return err
		}
		after = before
		if req.Name != nil {
			after.Name = *req.Name
		}
		if req.Email != nil {
			after.setEmail(*req.Email, proven)
		}
		if after.Name == before.Name && after.Email == before.Email {
			if after.EmailUnconfirmed == before.EmailUnconfirmed {
				return nil
			}
			return db.Accounts.Save(ctx, after)
		}
		after.Version++
		after.UpdatedAt = a.now()
		if err := db.Accounts.Save(ctx, after); err != nil {
			return err
		}
		if after.Email != before.Email {
			if err := a.mails.EmailChanged(ctx, after, before.Email); err != nil {
				return err
			}
		}
		return a.publisher.Publish(ctx, user.WasUpdated.Fact(after.changeEvent()))
	})
	if errors.Is(err, ErrEmailTaken) {
		err = cmp.Or(attempt.finish(ctx, false), err)
	}
	if err != nil {
		return user.User{}, StatusError(err)
	}
	return after.Profile(), nil
}

// Delete removes an account and with it its sessions, its API keys, what was known of its orders and the address, which is free again.
func (a *Accounts) Delete(ctx context.Context, req user.DeleteRequest) (user.DeleteReply, error) {
	if err := requireSelfOrAdmin(ctx, req.ID); err != nil {
		return user.DeleteReply{}, err
	}
	err := a.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		last, err := readAtVersion(ctx, db.Accounts, req.ID, req.IfVersion)
		if err != nil {
			return err
		}
		if err := db.Accounts.Remove(ctx, req.ID); err != nil {
			return err
		}
		if err := a.sessions.endAllSessions(ctx, db, req.ID, ""); err != nil {
			return err
		}
		if err := a.mails.Removed(ctx, req.ID); err != nil {
			return err
		}
		return a.publisher.Publish(ctx, user.WasDeleted.Fact(user.Changed{ID: req.ID, Version: last.Version + 1, At: a.now()}))
	})
	return user.DeleteReply{}, StatusError(err)
}

// CurrentState returns what others know of these accounts, as it is now.
func (a *Accounts) CurrentState(ctx context.Context, ids []string) (facts []contract.Fact, err error) {
	err = a.store.View(ctx, func(ctx context.Context, db AccountTables) error {
		facts = nil
		for _, id := range ids {
			switch account, err := db.Accounts.ByID(ctx, id); {
			case err == nil:
				facts = append(facts, user.WasUpdated.Fact(account.changeEvent()))
			case !errors.Is(err, ErrNotFound):
				return err
			}
		}
		return nil
	})
	return facts, err
}

// readAtVersion reads a row and checks the version that the caller insists on, 0 for none.
func readAtVersion(ctx context.Context, accounts AccountReader, id string, ifVersion int64) (Account, error) {
	a, err := accounts.ByID(ctx, id)
	if err == nil && ifVersion != 0 && ifVersion != a.Version {
		err = status.New(status.PreconditionFailed, "", "the profile was changed meanwhile").
			With(status.DetailHint, "read it again and send its current ETag")
	}
	return a, err
}

// readAccount reads an account outside of a transaction.
func readAccount(ctx context.Context, store Store[AccountTables], find accountLookup, key string) (a Account, err error) {
	err = store.View(ctx, func(ctx context.Context, db AccountTables) (err error) {
		a, err = find(ctx, db.Accounts, key)
		return err
	})
	return a, err
}
