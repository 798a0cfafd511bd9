package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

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

// Register makes an account.
func (c *Core) Register(ctx context.Context, r user.RegisterRequest) (user.User, error) {
	for _, err := range []error{checkName(r.Name, user.MaxName), checkEmail(r.Email), checkPassword(r.Password)} {
		if err != nil {
			return user.User{}, err
		}
	}
	// Whoever hears that an address is taken has learnt that it has an account, so that is bounded like a guess.
	try, err := c.guesses.begin(ctx, "", r.Client)
	if err != nil {
		return user.User{}, err
	}
	// The hash is made before the transaction: it takes longer than everything else together.
	hash, err := c.hasher.hash(ctx, r.Password, asker{names: []string{"client " + countable(r.Client)}})
	if err != nil {
		return user.User{}, err
	}
	// A refusal after the insert would reveal that the address is taken, so the limit is checked again before it.
	if _, err := c.guesses.begin(ctx, "", r.Client); err != nil {
		return user.User{}, err
	}
	id, err := uuid.NewV7()
	if err != nil {
		return user.User{}, fmt.Errorf("make an id: %w", err)
	}
	now := c.stamp()
	a := Account{
		ID: id.String(), Name: r.Name, Email: r.Email, PasswordHash: hash, Version: 1, CreatedAt: now, UpdatedAt: now,
	}
	err = c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
		if err := rows.Insert(ctx, a); err != nil {
			return err
		}
		if err := c.settings.Mails.Registered(ctx, a, r.Client); err != nil {
			return err
		}
		return c.announce(ctx, user.WasCreated, a.ID, a.Version, a.CreatedAt)
	})
	if errors.Is(err, ErrEmailTaken) {
		err = cmp.Or(try.end(ctx, false), err)
	}
	if err != nil {
		return user.User{}, failure(err)
	}
	return a.public(), nil
}

// Get returns an account to itself or an admin.
func (c *Core) Get(ctx context.Context, r user.GetRequest) (user.User, error) {
	if err := allow(ctx, r.ID); err != nil {
		return user.User{}, err
	}
	var a Account
	err := c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
		a, err = rows.Account(ctx, r.ID)
		return err
	})
	if err != nil {
		return user.User{}, failure(err)
	}
	return a.public(), nil
}

// The methods in this file check no principal: the contract lets only operators call them.

// Find returns the account with an address.
func (c *Core) Find(ctx context.Context, r user.FindRequest) (user.User, error) {
	var a Account
	err := c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
		a, err = byEmail(r.Email)(ctx, rows)
		return err
	})
	if err != nil {
		return user.User{}, failure(err)
	}
	return a.public(), nil
}

// Exists tells modules whether there is such an account.
func (c *Core) Exists(ctx context.Context, r user.ExistsRequest) (user.ExistsReply, error) {
	err := c.store.View(ctx, func(ctx context.Context, rows Rows) error {
		_, err := rows.Account(ctx, r.ID)
		return err
	})
	if errors.Is(err, ErrNotFound) {
		return user.ExistsReply{}, nil
	}
	return user.ExistsReply{Exists: err == nil}, err
}

// List returns accounts to an admin, oldest first: ids are UUIDv7 and grow with time.
func (c *Core) List(ctx context.Context, r user.ListRequest) (user.Page, error) {
	if err := allowAdmin(ctx); err != nil {
		return user.Page{}, err
	}
	return c.ListAccounts(ctx, r)
}

const listName = "users"

// ListAccounts checks no principal: the contract lets only operators call it.
func (c *Core) ListAccounts(ctx context.Context, r user.ListRequest) (user.Page, error) {
	limit, err := contract.PageLimit(r.Limit)
	if err != nil {
		return user.Page{}, status.New(status.Invalid, "", "%v", err)
	}
	after, err := contract.DecodeCursor(listName, r.Cursor)
	if err != nil {
		return user.Page{}, status.New(status.Invalid, "invalid_cursor", "the cursor is %v", err).
			With(status.DetailHint, "use next_cursor of the page before as it is")
	}
	var rows []Account
	err = c.store.View(ctx, func(ctx context.Context, r Rows) (err error) {
		rows, err = r.AccountsAfter(ctx, after, limit+1)
		return err
	})
	if err != nil {
		return user.Page{}, err
	}
	page := user.Page{Items: []user.User{}}
	for i, a := range rows {
		if i == limit {
			page.NextCursor = contract.EncodeCursor(listName, rows[i-1].ID)
			break
		}
		page.Items = append(page.Items, a.public())
	}
	return page, nil
}

// Update changes the profile. Setting a field to what it is already changes nothing, not even the version.
func (c *Core) Update(ctx context.Context, r user.UpdateRequest) (user.User, error) {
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
		err := checkEmail(*r.Email)
		if err == nil {
			try, err = c.guesses.begin(ctx, "", r.Client) // as in Register, the answer may reveal that the address is taken
		}
		if err != nil {
			return user.User{}, err
		}
	}
	proven, err := NewAddresses(c).prove(ctx, r)
	if err != nil {
		return user.User{}, failure(err)
	}
	var after Account
	err = c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
		before, err := account(ctx, rows, r.ID, r.IfVersion)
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
			return rows.Save(ctx, after)
		}
		after.Version++
		after.UpdatedAt = c.stamp()
		if err := rows.Save(ctx, after); err != nil {
			return err
		}
		if after.Email != before.Email {
			if err := c.settings.Mails.EmailChanged(ctx, after, before.Email); err != nil {
				return err
			}
		}
		return c.announce(ctx, user.WasUpdated, after.ID, after.Version, after.UpdatedAt)
	})
	if errors.Is(err, ErrEmailTaken) {
		err = cmp.Or(try.end(ctx, false), err)
	}
	if err != nil {
		return user.User{}, failure(err)
	}
	return after.public(), nil
}

// Delete removes an account and with it its sessions, its API keys, what was known of its orders and the address, which is free again.
func (c *Core) Delete(ctx context.Context, r user.DeleteRequest) (user.DeleteReply, error) {
	if err := allow(ctx, r.ID); err != nil {
		return user.DeleteReply{}, err
	}
	err := c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
		last, err := account(ctx, rows, r.ID, r.IfVersion)
		if err != nil {
			return err
		}
		if err := rows.Remove(ctx, r.ID); err != nil {
			return err
		}
		if err := c.endSessions(ctx, rows, r.ID, ""); err != nil {
			return err
		}
		if err := c.settings.Mails.Removed(ctx, r.ID); err != nil {
			return err
		}
		return c.announce(ctx, user.WasDeleted, r.ID, last.Version+1, c.stamp())
	})
	return user.DeleteReply{}, failure(err)
}

// Present returns what others know of these accounts, as it is now.
func (c *Core) Present(ctx context.Context, ids []string) (facts []contract.Fact, err error) {
	err = c.store.View(ctx, func(ctx context.Context, rows Rows) error {
		facts = nil
		for _, id := range ids {
			switch a, err := rows.Account(ctx, id); {
			case err == nil:
				facts = append(facts, user.WasUpdated.Fact(user.Changed{ID: id, Version: a.Version, At: a.UpdatedAt}))
			case !errors.Is(err, ErrNotFound):
				return err
			}
		}
		return nil
	})
	return facts, err
}

// account reads a row and checks the version that the caller insists on, 0 for none.
func account(ctx context.Context, rows Rows, id string, ifVersion int64) (Account, error) {
	a, err := rows.Account(ctx, id)
	if err == nil && ifVersion != 0 && ifVersion != a.Version {
		err = status.New(status.PreconditionFailed, "", "the profile was changed meanwhile").
			With(status.DetailHint, "read it again and send its present ETag")
	}
	return a, err
}

// announce tells that an account has come to a version.
func (c *Core) announce(ctx context.Context, t contract.Topic[user.Changed], id string, version int64, at time.Time) error {
	return c.facts.Publish(ctx, t.Fact(user.Changed{ID: id, Version: version, At: at}))
}
