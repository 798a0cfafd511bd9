package core

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// importedIDPattern leaves out the characters that have a meaning in URLs, and those by which a contract.Principal recognises modules
// and users of other issuers.
var importedIDPattern = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// errImportedBefore means that an account to import exists already.
var errImportedBefore = errors.New("imported before")

// Importer creates the accounts that a team brings along from another system.
type Importer struct {
	store     Store[AccountTables]
	roles     *Roles
	publisher Publisher
	now       func() time.Time
}

// ImportAccounts creates the accounts that do not exist yet. It does not check the caller's rights, because the contract limits who
// may call it.
func (m *Importer) ImportAccounts(ctx context.Context, req user.ImportRequest) (reply user.ImportReply, err error) {
	if len(req.Accounts) > user.MaxImport {
		return reply, status.New(status.Invalid, "", "a request can have at most %d accounts, not %d", user.MaxImport, len(req.Accounts))
	}
	run := m.store.Update
	if req.DryRun {
		run = m.store.View
	}
	err = run(ctx, func(ctx context.Context, db AccountTables) error {
		reply = user.ImportReply{Refused: map[int]string{}}
		for i, imported := range req.Accounts {
			switch err := m.importAccount(ctx, db.Accounts, imported, req.DryRun); {
			case err == nil:
				reply.Created++
			case errors.Is(err, errImportedBefore):
				reply.Existing++
			case status.CodeOf(err) == status.Invalid:
				reply.Refused[i] = status.From(err).Message
			default:
				return err
			}
		}
		return nil
	})
	return reply, ToStatusError(err)
}

// importAccount creates one account. An error with the code Invalid refuses only this account, and means that nothing was written.
func (m *Importer) importAccount(ctx context.Context, accounts AccountRows, imported user.ImportedAccount, dryRun bool) error {
	account, err := m.toAccount(imported)
	if err != nil {
		return err
	}
	if err := checkNotImported(ctx, accounts, imported); err != nil || dryRun {
		return err
	}
	if err := accounts.Insert(ctx, account); err != nil {
		return err
	}
	return m.publisher.Publish(ctx, user.WasCreated.Fact(account.toChangedEvent()))
}

// toAccount validates an imported account and fills in the defaults.
func (m *Importer) toAccount(imported user.ImportedAccount) (Account, error) {
	email, err := normalizeNewEmail(imported.Email)
	if err != nil {
		return Account{}, err
	}
	localPart, _, _ := strings.Cut(email, "@")
	now := m.now()
	account := Account{
		ID: cmp.Or(imported.ID, newID().String()), Name: cmp.Or(imported.Name, localPart), Email: email, PasswordHash: imported.PasswordHash,
		EmailVerified: imported.EmailVerified, Admin: slices.Contains(imported.Roles, contract.RoleAdmin),
		Version: 1, CreatedAt: cmp.Or(imported.CreatedAt.UTC(), now), UpdatedAt: now,
	}
	if !importedIDPattern.MatchString(account.ID) {
		return Account{}, invalidFieldError("id", "must have 1 to 64 letters, digits, dashes and underscores, but is %.80q", account.ID)
	}
	if _, err := parseHash(account.PasswordHash); err != nil && account.PasswordHash != "" {
		return Account{}, status.New(status.Invalid, "", "%v", err)
	}
	err = cmp.Or(validateName(account.Name, user.MaxName), m.roles.setCustomRoles(&account, imported.Roles))
	return account, err
}

// checkNotImported returns errImportedBefore if the account exists, and an Invalid error if its ID or address belongs to another
// account.
func checkNotImported(ctx context.Context, accounts AccountReader, imported user.ImportedAccount) error {
	switch stored, err := accounts.ByID(ctx, imported.ID); {
	case errors.Is(err, ErrNotFound):
	case err != nil:
		return err
	case CanonicalEmail(stored.Email) == CanonicalEmail(imported.Email):
		return errImportedBefore
	case stored.Version > 1 && stored.CreatedAt.Equal(imported.CreatedAt.Truncate(time.Microsecond)):
		return errImportedBefore // the user has changed the address since
	default:
		return invalidFieldError("id", "%s belongs to an account with another address", imported.ID)
	}
	switch stored, err := accounts.ByEmail(ctx, imported.Email); {
	case errors.Is(err, ErrNotFound):
		return nil
	case err != nil:
		return err
	case imported.ID == "":
		return errImportedBefore
	default:
		return invalidFieldError("email", "belongs to another account, whose id is %s", stored.ID)
	}
}
