package core

import (
	"context"
	"slices"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// SignIns serves the packages that check other credentials than passwords: factors and providers. They keep their own tables, and come
// here for accounts and sessions.
type SignIns struct {
	store     Store[AccountTables]
	accounts  *Accounts
	sessions  *Sessions
	passwords *Passwords
	mails     MailQueue
}

// Open opens a session, in a transaction of its own. It fails for an account that is suspended, lacks a required verification of its
// address, or needs a second factor that the sign-in does not have.
func (s *SignIns) Open(ctx context.Context, in SignIn) (user.Session, error) {
	session, err := s.sessions.signIn(ctx, in, s.sessions.requireVerifiedEmail, "")
	return session, ToStatusError(err)
}

// Record runs a transaction for the small writes without which a sign-in cannot go on. It works on a nearly full disk, where an admin
// must still be able to sign in.
func (s *SignIns) Record(ctx context.Context, write func(ctx context.Context) error) error {
	return s.store.UpdateToFreeSpace(ctx, func(ctx context.Context, _ AccountTables) error { return write(ctx) })
}

// Pending returns the account of a sign-in token that is still valid.
func (s *SignIns) Pending(ctx context.Context, token string) (account Account, err error) {
	pending, err := s.sessions.openSignInToken(ctx, token)
	if err != nil {
		return Account{}, err
	}
	err = readAnywhere(s.store)(ctx, func(ctx context.Context, db AccountTables) (err error) {
		account, err = checkSignInToken(ctx, db, token, pending)
		return err
	})
	return account, err
}

// Caller returns the account of the signed-in caller. It refuses API keys and users of other issuers.
func (s *SignIns) Caller(ctx context.Context) (Account, error) {
	id := contract.PrincipalOf(ctx).Subject
	if err := requireSignedInSelfOrAdmin(ctx, id); err != nil {
		return Account{}, err
	}
	account, err := s.ByID(ctx, id)
	return account, ToStatusError(err)
}

// Owner returns the account whose credentials the request may change. Without a token, that is the caller's account after a recent
// sign-in. A sign-in token counts only for an account that must set up its first factor.
func (s *SignIns) Owner(ctx context.Context, token string) (Account, error) {
	if token == "" {
		return s.recentCaller(ctx)
	}
	account, err := s.Pending(ctx, token)
	if err == nil && (account.HasSecondFactor() || !s.sessions.policy.RequireSecondFactor) {
		return Account{}, ErrInvalidTicket
	}
	return account, err
}

// recentCaller returns the caller's account after a recent sign-in.
func (s *SignIns) recentCaller(ctx context.Context) (Account, error) {
	account, err := s.Caller(ctx)
	if err != nil {
		return Account{}, err
	}
	if account.Suspended {
		return Account{}, errSuspended
	}
	err = readAnywhere(s.store)(ctx, func(ctx context.Context, db AccountTables) error {
		return s.sessions.requireRecentSignIn(ctx, db, account)
	})
	return account, err
}

// ByID reads an account, in the transaction of ctx if there is one. It returns ErrNotFound for an unknown ID.
func (s *SignIns) ByID(ctx context.Context, id string) (Account, error) {
	return readAccount(ctx, readAnywhere(s.store), AccountReader.ByID, id)
}

// ByEmail is like ByID, for any spelling of an address.
func (s *SignIns) ByEmail(ctx context.Context, email string) (Account, error) {
	return readAccount(ctx, readAnywhere(s.store), AccountReader.ByEmail, email)
}

// FactorChange adds or removes a second factor. Token is as for Owner.
type FactorChange struct {
	Token, Client string
	IsRemoval     bool
	// Apply changes the rows of the account's factors in the transaction of ctx, and returns the kinds that the account then has.
	Apply func(ctx context.Context, a Account) (kinds []string, err error)
}

var errLastFactor = status.New(status.Conflict, "last_factor", "this service requires a second factor, and the account has no other").
	With(status.DetailHint, "add another factor first")

// ChangeFactors applies a change for the account's Owner, and notifies the account's address.
//
// The first factor ends all sessions, so that each session of an account with a factor has been opened with one. A removal does so too,
// because the factor may have been stolen. In both cases the result is a new session, and otherwise nil.
func (s *SignIns) ChangeFactors(ctx context.Context, c FactorChange) (*user.Session, error) {
	if _, err := s.Owner(ctx, c.Token); err != nil { // a read comes first, so that refused requests cannot keep the writer busy
		return nil, err
	}
	var opened *unsignedToken
	err := s.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		opened = nil
		account, err := s.Owner(ctx, c.Token)
		if err != nil {
			return err
		}
		endsSessions := c.IsRemoval || !account.HasSecondFactor()
		kinds, err := c.Apply(ctx, account)
		if err != nil {
			return err
		}
		if len(kinds) == 0 && s.sessions.policy.RequireSecondFactor {
			return errLastFactor
		}
		if err := s.saveFactors(ctx, db, &account, kinds); err != nil || !endsSessions {
			return err
		}
		opened, err = s.sessions.replaceAllSessions(ctx, db, account.ID, SignIn{Client: c.Client, HasSecondFactor: true})
		return err
	})
	if err != nil || opened == nil {
		return nil, ToStatusError(err)
	}
	session, err := opened.sign()
	return &session, err
}

// RemoveCredential removes a way to sign in that is no second factor, for the account's Owner. remove deletes it in the transaction of its
// context. Someone else may have signed in with it, so all sessions end, and the result is a new one.
func (s *SignIns) RemoveCredential(ctx context.Context, client string, remove func(context.Context, Account) error) (user.Session, error) {
	var opened *unsignedToken
	err := s.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		account, err := s.Owner(ctx, "")
		if err != nil {
			return err
		}
		if err := remove(ctx, account); err != nil {
			return err
		}
		if err := s.Changed(ctx, account); err != nil {
			return err
		}
		in := SignIn{Client: client, HasSecondFactor: account.HasSecondFactor()} // Owner has required that factor
		opened, err = s.sessions.replaceAllSessions(ctx, db, account.ID, in)
		return err
	})
	if err != nil {
		return user.Session{}, ToStatusError(err)
	}
	return opened.sign()
}

// ResetFactors lets an operator take all factors from an account, and ends its sessions. remove deletes the factors' rows.
func (s *SignIns) ResetFactors(ctx context.Context, email string, remove func(context.Context, Account) error) (user.User, error) {
	var account Account
	err := s.store.Update(ctx, func(ctx context.Context, db AccountTables) (err error) {
		if account, err = db.Accounts.ByEmail(ctx, email); err != nil {
			return err
		}
		if !account.HasSecondFactor() { // nothing changes, so the owner gets no notice
			return nil
		}
		if err := remove(ctx, account); err != nil {
			return err
		}
		if err := s.saveFactors(ctx, db, &account, nil); err != nil {
			return err
		}
		return s.sessions.endAllSessions(ctx, db, account.ID, "")
	})
	return profileOrError(account, err)
}

func (s *SignIns) saveFactors(ctx context.Context, db AccountTables, account *Account, kinds []string) error {
	account.Factors = slices.Compact(slices.Sorted(slices.Values(kinds)))
	if err := db.Accounts.Save(ctx, *account); err != nil {
		return err
	}
	return s.Changed(ctx, *account)
}

// Changed notifies the account's address that a way to sign in was added or removed. It runs in the transaction of ctx.
func (s *SignIns) Changed(ctx context.Context, a Account) error { return s.mails.SignInChanged(ctx, a) }

// NewAccount describes an account without a password, for a user whom a provider has identified.
type NewAccount struct {
	Name, Email, Client string
	// Host and ClosedByDefault are as in user.RegisterRequest.
	Host                             string
	IsEmailVerified, ClosedByDefault bool
	// Link stores the account's identity, in the transaction that creates the account.
	Link func(ctx context.Context, a Account) error
}

// Register creates an account without a password. It fails like Accounts.Register.
func (s *SignIns) Register(ctx context.Context, n NewAccount) (Account, error) {
	account, err := s.accounts.newAccount(ctx, n.Name, n.Email, n.ClosedByDefault)
	if err != nil {
		return Account{}, err
	}
	account.EmailVerified = n.IsEmailVerified
	_, err = s.accounts.insert(ctx, account, n.Client, n.Host, n.Link)
	return account, ToStatusError(err)
}

// OnPasswordReset sets the function that runs in the transaction of a reset link, or of a password that an operator assigns. Call it
// before the module starts.
func (s *SignIns) OnPasswordReset(fn func(context.Context, Account) error) { s.passwords.onReset = fn }
