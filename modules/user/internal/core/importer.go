package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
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

// ImportRows are the operations of an import on the table of accounts.
type ImportRows interface {
	// ListConflicts returns the stored accounts that have the ID of one of the given accounts, or a spelling of its address. It reads
	// only their ID, Email, Version and CreatedAt, in one query.
	ListConflicts(ctx context.Context, accounts []Account) ([]Account, error)
	Insert(ctx context.Context, a Account) error
}

// Importer creates the accounts that a team brings along from another system.
type Importer struct {
	store     Store[ImportRows]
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
	valid, invalid := map[int]Account{}, map[int]string{}
	for i, imported := range req.Accounts {
		if account, err := m.toAccount(imported); err == nil {
			valid[i] = account
		} else {
			invalid[i] = status.From(err).Message
		}
	}
	run := m.store.Update
	if req.DryRun {
		run = m.store.View
	}
	err = run(ctx, func(ctx context.Context, rows ImportRows) error {
		stored, err := rows.ListConflicts(ctx, slices.Collect(maps.Values(valid)))
		if err != nil {
			return err
		}
		existing := accountIndex{map[string]Account{}, map[string]Account{}}
		existing.add(stored...)
		reply = user.ImportReply{Refused: maps.Clone(invalid)}
		for _, i := range slices.Sorted(maps.Keys(valid)) {
			switch err := existing.checkNew(valid[i], req.Accounts[i]); {
			case errors.Is(err, errImportedBefore):
				reply.Existing++
			case err != nil:
				reply.Refused[i] = err.Error()
			default:
				reply.Created++
				existing.add(valid[i])
				if err := m.create(ctx, rows, valid[i], req.DryRun); err != nil {
					return err
				}
			}
		}
		return nil
	})
	return reply, ToStatusError(err)
}

func (m *Importer) create(ctx context.Context, rows ImportRows, account Account, dryRun bool) error {
	if dryRun {
		return nil
	}
	if err := rows.Insert(ctx, account); err != nil {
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
		Version: 1, CreatedAt: cmp.Or(imported.CreatedAt.UTC().Truncate(time.Microsecond), now), UpdatedAt: now,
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

// accountIndex has accounts by their ID and by their CanonicalEmail.
type accountIndex struct{ byID, byEmail map[string]Account }

func (x accountIndex) add(accounts ...Account) {
	for _, a := range accounts {
		x.byID[a.ID], x.byEmail[CanonicalEmail(a.Email)] = a, a
	}
}

// checkNew returns errImportedBefore if the index has the account, and another error if the account's ID or address belongs to another
// account. imported is the account as it was given, without a generated ID or creation time.
func (x accountIndex) checkNew(a Account, imported user.ImportedAccount) error {
	sameID, idTaken := x.byID[a.ID]
	sameEmail, emailTaken := x.byEmail[CanonicalEmail(a.Email)]
	switch {
	case emailTaken && (sameEmail.ID == a.ID || imported.ID == ""):
		return errImportedBefore
	case idTaken && sameID.Version > 1 && (imported.CreatedAt.IsZero() || sameID.CreatedAt.Equal(a.CreatedAt)):
		return errImportedBefore // the user has changed the address since
	case idTaken:
		return fmt.Errorf("the id %s belongs to an account with another address", a.ID)
	case emailTaken:
		return fmt.Errorf("the address belongs to another account, whose id is %s", sameEmail.ID)
	}
	return nil
}
