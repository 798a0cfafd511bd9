package core

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"time"
	"uuid"

	"holon/modules/org"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
)

// Accounts creates, reads, changes and deletes accounts, and publishes an event for each change of a profile.
type Accounts struct {
	store     Store[AccountTables]
	auth      *passwordAuthenticator
	hasher    *passwordHasher
	attempts  *wrongPasswordLimiter
	sessions  *Sessions
	mails     MailQueue
	publisher Publisher
	now       func() time.Time
	policy    AccountPolicy
	owners    org.Owners // may be nil
}

// Register creates an account.
func (a *Accounts) Register(ctx context.Context, req user.RegisterRequest) (user.User, error) {
	account, err := a.newAccount(ctx, req.Name, req.Email, req.ClosedByDefault)
	if err := cmp.Or(err, validatePassword(req.Password), checkPasswordImpersonal(req.Password, account)); err != nil {
		return user.User{}, err
	}
	// A client that is over its limit gets no hash. insert checks again, because other requests may use the limit up during the hashing.
	if _, err := a.attempts.beginAttempt(ctx, "", req.Client); err != nil {
		return user.User{}, err
	}
	// Hashing takes longer than all other steps together, so it happens before the transaction.
	account.PasswordHash, err = a.hasher.hash(ctx, req.Password, semaphoreRequester{names: []string{"client " + ClientNetwork(req.Client)}})
	if err != nil {
		return user.User{}, err
	}
	mailLimited, err := a.insert(ctx, account, req.Client, req.Host, func(context.Context, Account) error { return nil })
	profile, err := profileOrError(account, err)
	profile.MailLimited = mailLimited && err == nil
	return profile, err
}

// newAccount checks a sign-up, and returns its account, which has no password and is not stored yet.
func (a *Accounts) newAccount(ctx context.Context, name, email string, closedByDefault bool) (Account, error) {
	if a.policy.IsSignUpClosed(closedByDefault) && !contract.PrincipalOf(ctx).Admin() {
		return Account{}, status.New(status.PermissionDenied, "sign_up_closed", "this service does not let users create accounts").
			With(status.DetailHint, "ask an admin to create the account; the operator can open the sign-up with user.sign_up_closed: false")
	}
	email, err := normalizeNewEmail(email)
	now := a.now()
	account := Account{ID: uuid.NewV7().String(), Name: name, Email: email, Version: 1, CreatedAt: now, UpdatedAt: now}
	return account, cmp.Or(validateName(name, user.MaxName), err)
}

// insert stores a new account, and calls also in the same transaction. mailLimited is true if a limit has prevented the verification mail.
func (a *Accounts) insert(ctx context.Context, account Account, client, host string, also func(context.Context, Account) error,
) (mailLimited bool, err error) {
	// The error "email_taken" reveals that an address has an account, so it counts as a wrong password of this client. The limit is
	// checked before the insert: a rejection afterwards would reveal the same.
	attempt, err := a.attempts.beginAttempt(ctx, "", client)
	if err != nil {
		return false, err
	}
	err = a.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		if err := checkEmailFree(ctx, db.Accounts, account.Email, ""); err != nil {
			return err
		}
		if err := db.Accounts.Insert(ctx, account); err != nil {
			return err
		}
		if err := also(ctx, account); err != nil {
			return err
		}
		// If the user cannot sign in without the mail, a limit on mails refuses the sign-up. Otherwise the reply reports the limit.
		err := a.mails.AccountRegistered(ctx, account, client, host)
		mailLimited = errors.Is(err, ErrTooManyMails) && !a.policy.RequireVerified
		if err != nil && !mailLimited {
			return err
		}
		return a.publisher.Publish(ctx, user.WasCreated.Fact(account.toChangedEvent()))
	})
	if errors.Is(err, ErrEmailTaken) {
		err = cmp.Or(attempt.recordResult(ctx, false), err)
	}
	return mailLimited, err
}

// Get returns an account to its owner or to an admin.
func (a *Accounts) Get(ctx context.Context, req user.GetRequest) (user.User, error) {
	if err := requireSelfOrAdmin(ctx, req.ID); err != nil {
		return user.User{}, err
	}
	return profileOrError(readAccount(ctx, a.store.View, AccountReader.ByID, req.ID))
}

// Find returns the account with the given email address. It does not check the caller's rights, because the contract limits who may
// call it.
func (a *Accounts) Find(ctx context.Context, req user.FindRequest) (user.User, error) {
	return profileOrError(readAccount(ctx, a.store.View, AccountReader.ByEmail, req.Email))
}

// FindByEmail returns the account with the given email address to an admin.
func (a *Accounts) FindByEmail(ctx context.Context, req user.FindRequest) (user.User, error) {
	if err := requireAdmin(ctx); err != nil {
		return user.User{}, err
	}
	return a.Find(ctx, req)
}

// Exists reports to another module whether an account exists.
func (a *Accounts) Exists(ctx context.Context, req user.ExistsRequest) (user.ExistsReply, error) {
	_, err := readAccount(ctx, a.store.View, AccountReader.ByID, req.ID)
	if errors.Is(err, ErrNotFound) {
		return user.ExistsReply{}, nil
	}
	return user.ExistsReply{Exists: err == nil}, err
}

// List returns a page of accounts to an admin. They are sorted by ID. The module's own IDs are UUIDv7, so the oldest come first.
func (a *Accounts) List(ctx context.Context, req user.ListRequest) (user.Page, error) {
	if err := requireAdmin(ctx); err != nil {
		return user.Page{}, err
	}
	return a.ListAccounts(ctx, req)
}

// accountListName is put into the pagination cursors of the list of accounts, so that a cursor of another list is rejected.
const accountListName = "users"

// ListAccounts returns a page of accounts to an operator. It does not check the caller's rights, because the contract limits who may
// call it.
func (a *Accounts) ListAccounts(ctx context.Context, req user.ListRequest) (user.Page, error) {
	limit, after, err := parsePageRequest(accountListName, req.Limit, req.Cursor)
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

// Update changes the profile. Setting a field to its current value changes nothing, not even the version.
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
			attempt, err = a.attempts.beginAttempt(ctx, "", req.Client) // as in Register, the reply may reveal that the address is taken
		}
		if err != nil {
			return user.User{}, err
		}
	}
	var authenticated *Account
	if req.CurrentPassword != "" {
		verified, err := a.auth.verifyByID(ctx, req.ID, user.LoginRequest{Password: req.CurrentPassword, Client: req.Client, DeviceToken: req.DeviceToken})
		if err != nil {
			return user.User{}, ToStatusError(err)
		}
		authenticated = &verified.Account
	}
	var after Account
	err := a.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		before, err := readAccountToChange(ctx, db.Accounts, req.ID, req.IfVersion)
		if err != nil {
			return err
		}
		after = before
		if req.Name != nil {
			after.Name = *req.Name
		}
		if req.Email != nil {
			knowsPassword := authenticated != nil && authenticated.PasswordHash == before.PasswordHash
			if err := a.changeEmail(ctx, db, &after, req, knowsPassword); err != nil {
				return err
			}
		}
		return a.saveProfile(ctx, db, before, &after)
	})
	if errors.Is(err, ErrEmailTaken) {
		err = cmp.Or(attempt.recordResult(ctx, false), err)
	}
	return profileOrError(after, err)
}

// changeEmail applies the address of an update to the account, without saving the account. If new addresses are
// verified, the address only becomes pending. Another mailbox needs a recent sign-in, or the password if that is all a sign-in needs.
func (a *Accounts) changeEmail(ctx context.Context, db AccountTables, account *Account, req user.UpdateRequest, knowsPassword bool) (err error) {
	email := *req.Email
	isConfirmed := knowsPassword && account.isPasswordEnough()
	if !isConfirmed {
		err := a.sessions.requireRecentSignIn(ctx, db, *account)
		isHarmless := errors.Is(err, contract.ErrSignInNotRecent) && IsSameMailbox(email, account.Email)
		if err != nil && !isHarmless {
			return err
		}
		isConfirmed = err == nil && contract.PrincipalOf(ctx).Subject == account.ID
	}
	if email != account.Email { // an older account may keep an address that a new account could not get
		if email, err = normalizeNewEmail(email); err != nil {
			return err
		}
		if err := checkEmailFree(ctx, db.Accounts, email, account.ID); err != nil {
			return err
		}
	}
	if a.policy.VerifyNewEmail && !IsSameMailbox(email, account.Email) {
		account.Pending = PendingEmail{email, isConfirmed}
		return a.mails.EmailChangeRequested(ctx, *account, req.Client, req.Host)
	}
	account.setEmail(email, isConfirmed)
	return nil
}

// saveProfile stores the changes that lead from before to after. For a new name or address, it also raises the version of after and
// publishes an event.
func (a *Accounts) saveProfile(ctx context.Context, db AccountTables, before Account, after *Account) error {
	switch {
	case reflect.DeepEqual(before, *after):
		return nil
	case after.Name == before.Name && after.Email == before.Email:
		return db.Accounts.Save(ctx, *after)
	}
	after.Version, after.UpdatedAt = after.Version+1, a.now()
	if err := db.Accounts.Save(ctx, *after); err != nil {
		return err
	}
	if !IsSameMailbox(after.Email, before.Email) {
		if err := a.mails.EmailChanged(ctx, *after, before.Email); err != nil {
			return err
		}
	}
	return a.publisher.Publish(ctx, user.WasUpdated.Fact(after.toChangedEvent()))
}

// Delete removes an account with its sessions, API keys, order totals and queued mails. Its address can then be registered again.
func (a *Accounts) Delete(ctx context.Context, req user.DeleteRequest) (user.DeleteReply, error) {
	if err := requireSelfOrAdmin(ctx, req.ID); err != nil {
		return user.DeleteReply{}, err
	}
	if err := a.checkDeletion(ctx, req); err != nil { // before the org module stops counting the account as an owner
		return user.DeleteReply{}, ToStatusError(err)
	}
	if a.owners != nil {
		if _, err := a.owners.PrepareAccountDeletion(ctx, org.AccountRef{User: req.ID}); err != nil {
			return user.DeleteReply{}, err
		}
	}
	err := a.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		last, err := readAccountToChange(ctx, db.Accounts, req.ID, req.IfVersion)
		if err != nil {
			return err
		}
		if err := db.Accounts.Remove(ctx, req.ID); err != nil {
			return err
		}
		if err := a.sessions.endAllSessions(ctx, db, req.ID, ""); err != nil {
			return err
		}
		if err := a.mails.AccountRemoved(ctx, req.ID); err != nil {
			return err
		}
		return a.publisher.Publish(ctx, user.WasDeleted.Fact(user.Changed{ID: req.ID, Version: last.Version + 1, At: a.now()}))
	})
	return user.DeleteReply{}, ToStatusError(err)
}

// checkDeletion fails unless the account can be deleted, and the caller has signed in recently.
func (a *Accounts) checkDeletion(ctx context.Context, req user.DeleteRequest) error {
	return a.store.View(ctx, func(ctx context.Context, db AccountTables) error {
		account, err := readAccountToChange(ctx, db.Accounts, req.ID, req.IfVersion)
		return cmp.Or(err, a.sessions.requireRecentSignIn(ctx, db, account))
	})
}

// CurrentState returns one event for each of the given accounts, with the account's current version. It leaves out IDs that do not
// exist. Subscribers use these events to correct their data after a database was restored from a backup.
func (a *Accounts) CurrentState(ctx context.Context, ids []string) (facts []contract.Fact, err error) {
	err = a.store.View(ctx, func(ctx context.Context, db AccountTables) error {
		facts = nil
		for _, id := range ids {
			switch account, err := db.Accounts.ByID(ctx, id); {
			case err == nil:
				facts = append(facts, user.WasUpdated.Fact(account.toChangedEvent()))
			case !errors.Is(err, ErrNotFound):
				return err
			}
		}
		return nil
	})
	return facts, err
}

// readAccountToChange reads an account that the caller wants to change or delete. It fails with PreconditionFailed if the
// account's version is not ifVersion, where 0 accepts any version.
//
// It also refuses the owner of a suspended account. Gateways accept the owner's token for a few more seconds, in which the owner must
// not free the address by changing it or by deleting the account.
func readAccountToChange(ctx context.Context, accounts AccountReader, id string, ifVersion int64) (Account, error) {
	a, err := accounts.ByID(ctx, id)
	if err == nil && a.Suspended && contract.PrincipalOf(ctx).Subject == id {
		return Account{}, errSuspended
	}
	if err == nil && ifVersion != 0 && ifVersion != a.Version {
		err = status.New(status.PreconditionFailed, "", "the profile was changed meanwhile").
			With(status.DetailHint, "read it again and send its current ETag")
	}
	return a, err
}

// profileOrError builds the result of a method that returns an account. It returns the account's profile, or err converted by
// ToStatusError.
func profileOrError(a Account, err error) (user.User, error) {
	if err != nil {
		return user.User{}, ToStatusError(err)
	}
	return a.Profile(), nil
}

// accountTablesRunner runs a function on the account tables. Pass Store.View to run it outside of a transaction, or Store.Join to run
// it in the transaction of the context.
type accountTablesRunner func(context.Context, func(context.Context, AccountTables) error) error

// readAnywhere returns a runner that reads in the transaction of the context if there is one, and otherwise outside of any.
func readAnywhere(store Store[AccountTables]) accountTablesRunner {
	return func(ctx context.Context, fn func(context.Context, AccountTables) error) error {
		if callctx.InTransaction(ctx) {
			return store.Join(ctx, fn)
		}
		return store.View(ctx, fn)
	}
}

// readAccount reads one account. With Store.View it reads outside of a transaction, and with Store.Join in the transaction of ctx.
func readAccount(ctx context.Context, run accountTablesRunner, find accountLookup, key string) (a Account, err error) {
	err = run(ctx, func(ctx context.Context, db AccountTables) (err error) {
		a, err = find(db.Accounts, ctx, key)
		return err
	})
	return a, err
}
