package factors

import (
	"context"
	"fmt"

	"holon/modules/user/internal/factors/db"
)

// CheckPasskeyDomain fails if stored passkeys would stop working because their domain has changed as a side effect of user.url. An
// operator who names the domain in user.passkey_domain has decided.
func (s *Service) CheckPasskeyDomain(ctx context.Context) error {
	current, ok := s.sites.ImpliedPasskeyDomain()
	if !ok {
		return nil
	}
	counts, err := read(ctx, s, (*db.Queries).CountMainPasskeysByDomain)
	if err != nil {
		return err
	}
	for _, count := range counts {
		if !s.sites.HasPasskeyDomain(count.RpID) {
			return fmt.Errorf("passkeys for %[1]s (%[2]d) would stop working, because user.url now has the host %[3]s. To keep them, "+
				"set user.passkey_domain to %[1]s if the new host is below it, or keep the old address in user.origins. "+
				"To give them up, set user.passkey_domain to %[3]s", count.RpID, count.Passkeys, current)
		}
	}
	return nil
}
