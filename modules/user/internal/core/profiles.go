package core

import (
	"context"
	"errors"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// FindProfiles returns the accounts with the given IDs or addresses. It does not check the caller's rights, because the contract limits who
// may call it.
func (a *Accounts) FindProfiles(ctx context.Context, req user.ProfilesRequest) (list user.ProfileList, err error) {
	if n := len(req.IDs) + len(req.Emails); n > contract.MaxPageLimit {
		return list, status.New(status.Invalid, "", "a request can name at most %d accounts, not %d", contract.MaxPageLimit, n)
	}
	add := func(find accountLookup, keys []string) error {
		for _, key := range keys {
			switch account, err := readAccount(ctx, a.store.View, find, key); {
			case err == nil:
				list.Items = append(list.Items, user.Profile{ID: account.ID, Name: account.Name, Email: account.Email})
			case !errors.Is(err, ErrNotFound):
				return err
			}
		}
		return nil
	}
	err = errors.Join(add(AccountReader.ByID, req.IDs), add(AccountReader.ByEmail, req.Emails))
	return list, err
}
