package core

import (
	"context"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
)

// Account is a user as the module stores it. It contains the password hash and never leaves the module: callers get a user.User.
type Account struct {
	ID, Name, Email string
	// PasswordHash is empty for an account without a password.
	PasswordHash string
	// Factors lists the kinds of the account's second factors, sorted.
	Factors []string
	Admin   bool
	// Roles lists which of the program's own roles the account has, sorted. The admin role is not listed: the field Admin holds it.
	Roles     []string
	Version   int64
	CreatedAt time.Time
	UpdatedAt time.Time
	// Orders holds the count and the total of the account's orders in each currency. Only OrderTotals changes it.
	Orders CurrencyTotals
	// EmailVerified is true if the user has opened a link that was mailed to the address, or if an operator has marked the address
	// verified.
	//
	// EmailUnconfirmed is true if someone else than the owner may have set the address, such as an admin. It gets no password reset link.
	// Signing in with the address clears the flag.
	EmailVerified, EmailUnconfirmed bool
	// Pending is zero unless a new address waits for its link to be used.
	Pending   PendingEmail
	Suspended bool
	// Unused is true for an imported account until it first signs in or is changed. AccountRows.Save clears it.
	Unused bool
}

// PendingEmail is an address that replaces the account's address when the link that was mailed to it is used. IsConfirmed is true if
// the owner has made the change.
type PendingEmail struct {
	Email       string
	IsConfirmed bool
}

// Profile converts the account to the public type user.User, which has no password hash.
func (a Account) Profile() user.User {
	u := user.User{
		ID: a.ID, Name: a.Name, Email: a.Email, CreatedAt: a.CreatedAt, UpdatedAt: a.UpdatedAt, Version: a.Version,
		EmailVerified: a.EmailVerified, Roles: a.allRoles(), OrderTotals: make(map[string]int64, len(a.Orders)),
		PendingEmail: a.Pending.Email, Suspended: a.Suspended, HasSecondFactor: a.HasSecondFactor(), HasNoPassword: a.PasswordHash == "",
	}
	for _, s := range a.Orders {
		u.OrderCount += s.Orders
		u.OrderTotals[s.Currency] = s.cappedTotal()
	}
	return u
}

// HasSecondFactor reports whether a sign-in to the account needs a second factor.
func (a Account) HasSecondFactor() bool { return len(a.Factors) > 0 }

// isPasswordEnough reports whether the password alone signs in to the account.
func (a Account) isPasswordEnough() bool { return a.PasswordHash != "" && !a.HasSecondFactor() }

// allRoles returns the admin role, if the account has it, followed by the program's own roles.
func (a Account) allRoles() []string {
	var roles []string
	if a.Admin {
		roles = []string{contract.RoleAdmin}
	}
	return append(roles, a.Roles...)
}

// checkPasswordUnchanged returns errWrongPassword if current, a fresh copy of the account, has a different password than the receiver.
// Verifying a password is slow, so another request can change the password in the meantime.
func (a Account) checkPasswordUnchanged(current Account) error {
	if current.PasswordHash != a.PasswordHash {
		return errWrongPassword
	}
	return nil
}

// setEmail gives the account an address that is not verified, and cancels a pending address. isConfirmed is true if the owner has made
// this change. Otherwise the address gets no password reset link. Another spelling of the current address keeps that
// address's state.
func (a *Account) setEmail(email string, isConfirmed bool) {
	if !IsSameMailbox(email, a.Email) {
		a.EmailVerified, a.EmailUnconfirmed = false, true
	}
	a.Email, a.EmailUnconfirmed, a.Pending = email, a.EmailUnconfirmed && !isConfirmed, PendingEmail{}
}

// toChangedEvent returns the event that reports the account's current version.
func (a Account) toChangedEvent() user.Changed {
	return user.Changed{ID: a.ID, Version: a.Version, At: a.UpdatedAt}
}

// AccountReader finds accounts. Both methods return ErrNotFound if there is no such account.
type AccountReader interface {
	ByID(ctx context.Context, id string) (Account, error)
	// ByEmail accepts any spelling of the address; see EmailKeys.
	ByEmail(ctx context.Context, email string) (Account, error)
}

// accountLookup finds an account by a key. It is AccountReader.ByID or AccountReader.ByEmail.
type accountLookup func(accounts AccountReader, ctx context.Context, key string) (Account, error)

// AccountRows are the operations on the table of accounts.
type AccountRows interface {
	AccountReader
	// ListAfter returns up to limit accounts whose IDs are greater than id, sorted by ID.
	ListAfter(ctx context.Context, id string, limit int) ([]Account, error)
	// Insert and Save do not write Account.Orders. They return ErrEmailTaken if another account has the address in a
	// spelling that differs only in case. Use checkEmailFree for the other spellings.
	Insert(ctx context.Context, a Account) error
	Save(ctx context.Context, a Account) error
	// Remove removes an account with its orders and API keys, and records its ID as deleted.
	Remove(ctx context.Context, id string) error
}
