package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"uuid"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// importedIDPattern leaves out the characters that have a meaning in URLs, and those by which a contract.Principal recognises modules
// and users of other issuers.
var importedIDPattern = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// ImportRows are the operations of an import on the table of accounts.
type ImportRows interface {
	// ListConflicts returns the stored accounts that have the ID of one of the given accounts, or a spelling of its address. It reads
	// only the fields that an import compares. It also returns which of the IDs belong to deleted accounts.
	ListConflicts(ctx context.Context, accounts []Account) (found []Account, deletedIDs []string, err error)
	// Put inserts an unused account, or updates it. An update leaves the address and Admin as they are.
	Put(ctx context.Context, a Account) error
}

// Importer creates the accounts that a team brings along from another system.
type Importer struct {
	store     Store[ImportRows]
	roles     *Roles
	hasher    *passwordHasher
	publisher Publisher
	now       func() time.Time
}

// ImportAccounts creates the accounts that do not exist yet. It does not check the caller's rights, because the contract limits who
// may call it.
func (m *Importer) ImportAccounts(ctx context.Context, req user.ImportRequest) (user.ImportReply, error) {
	keep := func(stored, _ Account, _ user.ImportedAccount) (Account, error) { return stored, nil }
	reply, err := m.importAll(ctx, user.MergeRequest{ImportRequest: req}, keep)
	return reply.ImportReply, err
}

// MergeAccounts is like ImportAccounts, but also completes the accounts that were never used.
func (m *Importer) MergeAccounts(ctx context.Context, req user.MergeRequest) (user.MergeReply, error) {
	return m.importAll(ctx, req, m.complete)
}

// mergeFunc returns what becomes of a stored account that is imported again, with a higher version if it changes. imported is the account
// as it was given, and valid is the result of toAccount.
type mergeFunc func(stored, valid Account, imported user.ImportedAccount) (Account, error)

func (m *Importer) importAll(ctx context.Context, req user.MergeRequest, merge mergeFunc) (reply user.MergeReply, err error) {
	if len(req.Accounts) > user.MaxImport {
		return reply, status.New(status.Invalid, "", "a request can have at most %d accounts, not %d", user.MaxImport, len(req.Accounts))
	}
	valid := map[int]Account{}
	invalid := map[int]string{}
	for i, imported := range req.Accounts {
		if account, err := m.toAccount(imported, req.DropUnsupportedHashes); err == nil {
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
		stored, deletedIDs, err := rows.ListConflicts(ctx, slices.Collect(maps.Values(valid)))
		if err != nil {
			return err
		}
		existing := accountIndex{map[string]Account{}, map[string]Account{}, append(deletedIDs, req.KnownIDs...)}
		existing.add(stored...)
		reply = user.MergeReply{ImportReply: user.ImportReply{Refused: maps.Clone(invalid)}}
		for _, i := range slices.Sorted(maps.Keys(valid)) {
			after := valid[i]
			topic := user.WasCreated
			before, err := existing.find(after, req.Accounts[i])
			if err == nil && before.ID != "" {
				topic = user.WasUpdated
				after, err = merge(before, after, req.Accounts[i])
			}
			if err != nil {
				reply.Refused[i] = err.Error()
				continue
			}
			existing.add(after)
			countImported(&reply, before, after, req.Accounts[i])
			if req.DryRun || after.Version == before.Version {
				continue
			}
			if err := rows.Put(ctx, after); err != nil {
				return err
			}
			if err := m.publisher.Publish(ctx, topic.Fact(after.toChangedEvent())); err != nil {
				return err
			}
		}
		return nil
	})
	return reply, ToStatusError(err)
}

// countImported adds an account to the reply. before is zero for a new account.
func countImported(r *user.MergeReply, before, after Account, imported user.ImportedAccount) {
	isNew := before.ID == ""
	for count, applies := range map[*int]bool{
		&r.Created: isNew, &r.Existing: !isNew, &r.Completed: !isNew && after.Version > before.Version, &r.WithNewID: isNew && imported.ID == "",
		&r.WithoutPassword: after.PasswordHash == "", &r.Suspended: after.Suspended, &r.Unverified: !after.EmailVerified,
	} {
		if applies {
			*count++
		}
	}
}

// complete is the mergeFunc that gives an unused account the values of a later export. An empty value removes nothing, because a system
// may export its profiles and its hashes in two files.
func (m *Importer) complete(stored, valid Account, imported user.ImportedAccount) (Account, error) {
	setsHash := valid.PasswordHash != "" && valid.PasswordHash != stored.PasswordHash
	isOnlyStoredVerified := stored.EmailVerified && !valid.EmailVerified
	mayBeOtherPerson := stored.PasswordHash != "" || isOnlyStoredVerified
	switch {
	case !stored.Unused && valid.Suspended && !stored.Suspended:
		return stored, errors.New("the account was used or changed here, and is not suspended: run holon user suspend")
	case !stored.Unused && valid.PasswordHash != "" && stored.PasswordHash == "":
		return stored, errors.New("the account was used or changed here, and has no password: run holon user send-reset")
	case !stored.Unused:
		return stored, nil
	case valid.Admin && !stored.Admin: // an operator may have demoted it with release 0.4
		return stored, errors.New("the account exists and is no admin: remove the role from the row, and run holon user promote if it should be one")
	case setsHash && imported.ID == "" && mayBeOtherPerson:
		return stored, fmt.Errorf("the account with this address may be another person's: if it is not, give the row the id %s", stored.ID)
	case setsHash && m.hasher.isOwnHash(stored.PasswordHash): // release 0.4 changes a password without clearing Unused
		return stored, errors.New("the account has another password, which its owner may have chosen here: run holon user send-reset")
	}
	after := stored
	after.Name = cmp.Or(imported.Name, stored.Name)
	after.PasswordHash = cmp.Or(valid.PasswordHash, stored.PasswordHash)
	after.EmailVerified = stored.EmailVerified || valid.EmailVerified
	after.Suspended = stored.Suspended || valid.Suspended
	if !imported.CreatedAt.IsZero() {
		after.CreatedAt = valid.CreatedAt
	}
	if len(valid.Roles) > 0 {
		after.Roles = slices.Compact(slices.Sorted(slices.Values(slices.Concat(stored.Roles, valid.Roles))))
	}
	if !reflect.DeepEqual(after, stored) {
		after.Version = stored.Version + 1
		after.UpdatedAt = valid.UpdatedAt
	}
	return after, nil
}

// toAccount validates an imported account and fills in the defaults.
func (m *Importer) toAccount(imported user.ImportedAccount, dropUnsupportedHash bool) (Account, error) {
	email, err := normalizeNewEmail(imported.Email)
	if err != nil {
		return Account{}, err
	}
	localPart, _, _ := strings.Cut(email, "@")
	now := m.now()
	roles := m.toOwnRoles(imported.Roles)
	account := Account{
		ID: cmp.Or(imported.ID, uuid.NewV7().String()), Name: cmp.Or(imported.Name, localPart), Email: email, Unused: true,
		EmailVerified: imported.EmailVerified, Suspended: imported.Suspended, Admin: slices.Contains(roles, contract.RoleAdmin),
		Version: 1, CreatedAt: cmp.Or(imported.CreatedAt.UTC().Truncate(time.Microsecond), now), UpdatedAt: now,
	}
	if !importedIDPattern.MatchString(account.ID) {
		return Account{}, invalidFieldError("id", "must have 1 to 64 letters, digits, dashes and underscores, but is %.80q", account.ID)
	}
	if _, err := parseHash(imported.PasswordHash); err == nil {
		account.PasswordHash = imported.PasswordHash
	} else if imported.PasswordHash != "" && !dropUnsupportedHash {
		return Account{}, status.New(status.Invalid, "", "%v; add --drop-unsupported-hashes, and have the owner reset the password", err)
	}
	if err := m.roles.setCustomRoles(&account, roles); err != nil {
		return Account{}, status.New(status.Invalid, "", "%s; declare it in userfx.Options.Roles, or add --column NAME=ignore", status.From(err).Message)
	}
	return account, validateName(account.Name, user.MaxName)
}

// toOwnRoles spells roles as the program declares them. It leaves out the names that other systems give to having no role.
func (m *Importer) toOwnRoles(roles []string) (own []string) {
	known := append([]string{contract.RoleAdmin}, m.roles.declared...)
	for _, role := range roles {
		inAnyCase := slices.IndexFunc(known, func(k string) bool { return strings.EqualFold(k, role) })
		meansNoRole := strings.EqualFold(role, "user") || role == "authenticated"
		switch {
		case slices.Contains(known, role):
			own = append(own, role)
		case inAnyCase >= 0:
			own = append(own, known[inAnyCase])
		case !meansNoRole:
			own = append(own, role)
		}
	}
	return own
}

// accountIndex has accounts by their ID and by their CanonicalEmail, and the IDs of deleted accounts.
type accountIndex struct {
	byID, byEmail map[string]Account
	deletedIDs    []string
}

func (x accountIndex) add(accounts ...Account) {
	for _, a := range accounts {
		x.byID[a.ID], x.byEmail[CanonicalEmail(a.Email)] = a, a
	}
}

// find returns the account of the same person, or the zero Account. It fails if the ID or the address belongs to another account.
// imported is the account as it was given, without a generated ID or creation time.
func (x accountIndex) find(a Account, imported user.ImportedAccount) (Account, error) {
	sameID, idTaken := x.byID[a.ID]
	sameEmail, emailTaken := x.byEmail[CanonicalEmail(a.Email)]
	wasChangedHere := sameID.Version > 1 && !sameID.Unused
	hasSameCreationTime := !imported.CreatedAt.IsZero() && sameID.CreatedAt.Equal(a.CreatedAt)
	switch {
	case !idTaken && slices.Contains(x.deletedIDs, a.ID):
		return Account{}, fmt.Errorf("the id %s belonged to a deleted account, and is never used again: remove the row, or give it another id", a.ID)
	case emailTaken && (sameEmail.ID == a.ID || imported.ID == ""):
		return sameEmail, nil
	case idTaken && wasChangedHere && hasSameCreationTime:
		return sameID, nil // the user has changed the address since
	case idTaken:
		return Account{}, fmt.Errorf("the id %s belongs to an account with another address", a.ID)
	case emailTaken:
		return Account{}, fmt.Errorf("the address belongs to another account, whose id is %s", sameEmail.ID)
	}
	return Account{}, nil
}
