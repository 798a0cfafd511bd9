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

// Public is the account as others see it.
func (a Account) Public() user.User {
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

// allRoles returns the admin role, if the account has it, and the program's own.
func (a Account) allRoles() []string {
	var roles []string
	if a.Admin {
		roles = []string{contract.RoleAdmin}
	}
	return append(roles, a.Roles...)
}

// samePassword returns errWrongPassword if the password has changed since a was read: a hash takes long enough for that.
func (a Account) samePassword(now Account) error {
	if now.PasswordHash != a.PasswordHash {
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
	Account(ctx context.Context, id string) (Account, error)
	// AccountByEmail ignores the case of the address.
	AccountByEmail(ctx context.Context, email string) (Account, error)
}

// accountLookup finds an account by a key. It is byID or byEmail.
type accountLookup func(ctx context.Context, accounts AccountReader, key string) (Account, error)

func byID(ctx context.Context, r AccountReader, id string) (Account, error) {
	return r.Account(ctx, id)
}

func byEmail(ctx context.Context, r AccountReader, email string) (Account, error) {
	return r.AccountByEmail(ctx, email)
}

// AccountRows are the operations on the table of accounts.
type AccountRows interface {
	AccountReader
	// AccountsAfter returns up to limit accounts whose IDs are greater than id, sorted by ID.
	AccountsAfter(ctx context.Context, id string, limit int) ([]Account, error)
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
	guesses   *guesses
	sessions  *Sessions
	mails     Mails
	publisher Publisher
	now       func() time.Time
}

// Register makes an account.
func (c *Accounts) Register(ctx context.Context, r user.RegisterRequest) (user.User, error) {
	if err := cmp.Or(checkName(r.Name, user.MaxName), ValidateEmail(r.Email), checkPassword(r.Password)); err != nil {
		return user.User{}, err
	}
	// Whoever hears that an address is taken has learnt that it has an account, so that is bounded like a guess.
	try, err := c.guesses.begin(ctx, "", r.Client)
	if err != nil {
		return user.User{}, err
	}
	// The hash is made before the transaction: it takes longer than everything else together.
	hash, err := c.hasher.hash(ctx, r.Password, asker{names: []string{"client " + ClientKey(r.Client)}})
	if err != nil {
		return user.User{}, err
	}
	// A refusal after the insert would reveal that the address is taken, so the limit is checked again before it.
	if _, err := c.guesses.begin(ctx, "", r.Client); err != nil {
		return user.User{}, err
	}
	now := c.now()
	a := Account{
		ID: newID().String(), Name: r.Name, Email: r.Email, PasswordHash: hash, Version: 1, CreatedAt: now, UpdatedAt: now,
	}
	err = c.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		if err := db.Accounts.Insert(ctx, a); err != nil {
			return err
		}
		if err := c.mails.Registered(ctx, a, r.Client); err != nil {
			return err
		}
		return c.publisher.Publish(ctx, user.WasCreated.Fact(a.changeEvent()))
	})
	if errors.Is(err, ErrEmailTaken) {
		err = cmp.Or(try.end(ctx, false), err)
	}
	if err != nil {
		return user.User{}, StatusError(err)
	}
	return a.Public(), nil
}

// Get returns an account to itself or an admin.
func (c *Accounts) Get(ctx context.Context, r user.GetRequest) (user.User, error) {
	if err := allow(ctx, r.ID); err != nil {
		return user.User{}, err
	}
	a, err := readAccount(ctx, c.store, byID, r.ID)
	if err != nil {
		return user.User{}, StatusError(err)
	}
	return a.Public(), nil
}

// The methods in this file check no principal: the contract lets only operators call them.

// Find returns the account with an address.
func (c *Accounts) Find(ctx context.Context, r user.FindRequest) (user.User, error) {
	a, err := readAccount(ctx, c.store, byEmail, r.Email)
	if err != nil {
		return user.User{}, StatusError(err)
	}
	return a.Public(), nil
}

// Exists tells modules whether there is such an account.
func (c *Accounts) Exists(ctx context.Context, r user.ExistsRequest) (user.ExistsReply, error) {
	err := c.store.View(ctx, func(ctx context.Context, db AccountTables) error {
		_, err := db.Accounts.Account(ctx, r.ID)
		return err
	})
	if errors.Is(err, ErrNotFound) {
		return user.ExistsReply{}, nil
	}
	return user.ExistsReply{Exists: err == nil}, err
}

// List returns accounts to an admin, oldest first: ids are UUIDv7 and grow with time.
func (c *Accounts) List(ctx context.Context, r user.ListRequest) (user.Page, error) {
	if err := allowAdmin(ctx); err != nil {
		return user.Page{}, err
	}
	return c.ListAccounts(ctx, r)
}

const listName = "users"

// ListAccounts checks no principal: the contract lets only operators call it.
func (c *Accounts) ListAccounts(ctx context.Context, r user.ListRequest) (user.Page, error) {
	limit, after, err := parsePage(listName, r.Limit, r.Cursor)
	if err != nil {
		return user.Page{}, err
	}
	var found []Account
	err = c.store.View(ctx, func(ctx context.Context, db AccountTables) (err error) {
		found, err = db.Accounts.AccountsAfter(ctx, after, limit+1)
		return err
	})
	if err != nil {
		return user.Page{}, err
	}
	page := user.Page{Items: []user.User{}}
	if len(found) > limit {
		found, page.NextCursor = found[:limit], contract.EncodeCursor(listName, found[limit-1].ID)
	}
	for _, a := range found {
		page.Items = append(page.Items, a.Public())
	}
	return page, nil
}

// Update changes the profile. Setting a field to what it is already changes nothing, not even the version.
func (c *Accounts) Update(ctx context.Context, r user.UpdateRequest) (user.User, error) {
	if err := allow(ctx, r.ID); err != nil {
		return user.User{}, err
	}
	if r.Name != nil {
		if err := checkName(*r.Name, user.MaxName); err != nil {
			return user.User{}, err
		}
	}
	var try attempt
	if r.Email != nil {
		err := ValidateEmail(*r.Email)
		if err == nil {
			try, err = c.guesses.begin(ctx, "", r.Client) // as in Register, the answer may reveal that the address is taken
		}
		if err != nil {
			return user.User{}, err
		}
	}
	var proven *Account
	if r.CurrentPassword != "" {
		a, err := c.auth.verifyByID(ctx, r.ID, r.CurrentPassword, r.Client)
		if err != nil {
			return user.User{}, StatusError(err)
		}
		proven = &a
	}
	var after Account
	err := c.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		before, err := account(ctx, db.Accounts, r.ID, r.IfVersion)
		if err != nil {
			return err
		}
		after = before
		if r.Name != nil {
			after.Name = *r.Name
		}
		if r.Email != nil {
			after.setEmail(*r.Email, proven)
		}
		if after.Name == before.Name && after.Email == before.Email {
			if after.EmailUnconfirmed == before.EmailUnconfirmed {
				return nil
			}
			return db.Accounts.Save(ctx, after)
		}
		after.Version++
		after.UpdatedAt = c.now()
		if err := db.Accounts.Save(ctx, after); err != nil {
			return err
		}
		if after.Email != before.Email {
			if err := c.mails.EmailChanged(ctx, after, before.Email); err != nil {
				return err
			}
		}
		return c.publisher.Publish(ctx, user.WasUpdated.Fact(after.changeEvent()))
	})
	if errors.Is(err, ErrEmailTaken) {
		err = cmp.Or(try.end(ctx, false), err)
	}
	if err != nil {
		return user.User{}, StatusError(err)
	}
	return after.Public(), nil
}

// Delete removes an account and with it its sessions, its API keys, what was known of its orders and the address, which is free again.
func (c *Accounts) Delete(ctx context.Context, r user.DeleteRequest) (user.DeleteReply, error) {
	if err := allow(ctx, r.ID); err != nil {
		return user.DeleteReply{}, err
	}
	err := c.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		last, err := account(ctx, db.Accounts, r.ID, r.IfVersion)
		if err != nil {
			return err
		}
		if err := db.Accounts.Remove(ctx, r.ID); err != nil {
			return err
		}
		if err := c.sessions.endSessions(ctx, db, r.ID, ""); err != nil {
			return err
		}
		if err := c.mails.Removed(ctx, r.ID); err != nil {
			return err
		}
		return c.publisher.Publish(ctx, user.WasDeleted.Fact(user.Changed{ID: r.ID, Version: last.Version + 1, At: c.now()}))
	})
	return user.DeleteReply{}, StatusError(err)
}

// Present returns what others know of these accounts, as it is now.
func (c *Accounts) Present(ctx context.Context, ids []string) (facts []contract.Fact, err error) {
	err = c.store.View(ctx, func(ctx context.Context, db AccountTables) error {
		facts = nil
		for _, id := range ids {
			switch a, err := db.Accounts.Account(ctx, id); {
			case err == nil:
				facts = append(facts, user.WasUpdated.Fact(a.changeEvent()))
			case !errors.Is(err, ErrNotFound):
				return err
			}
		}
		return nil
	})
	return facts, err
}

// account reads a row and checks the version that the caller insists on, 0 for none.
func account(ctx context.Context, accounts AccountReader, id string, ifVersion int64) (Account, error) {
	a, err := accounts.Account(ctx, id)
	if err == nil && ifVersion != 0 && ifVersion != a.Version {
		err = status.New(status.PreconditionFailed, "", "the profile was changed meanwhile").
			With(status.DetailHint, "read it again and send its present ETag")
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
