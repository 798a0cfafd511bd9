package auth

import (
	"context"
	"slices"
	"sync"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// adminCheckTimeout bounds the question whether somebody still is an admin.
const adminCheckTimeout = time.Second

// maxCachedAdmins is how many are remembered.
const maxCachedAdmins = 1024

// AccountGetter is what Admins asks of the user module.
type AccountGetter interface {
	Get(ctx context.Context, r user.GetRequest) (user.User, error)
}

// AdminChecker tells whether who was an admin when a token was issued still is one. It asks the user module, and remembers the answer for as
// long as those about API keys. Revocations do not replace it: a user node of an earlier release demotes and deletes without one, also
// as a replica beside later ones.
type AdminChecker struct {
	accounts AccountGetter
	now      func() time.Time

	mu       sync.Mutex
	statuses map[string]*adminStatus
}

// adminStatus is what was found out last. Its lock is held while somebody asks: the others need the answer too.
type adminStatus struct {
	mu        sync.Mutex
	checkedAt time.Time
	isAdmin   bool
}

// NewAdminChecker returns one that remembers nobody yet.
func NewAdminChecker(a AccountGetter, now func() time.Time) *AdminChecker {
	return &AdminChecker{accounts: a, now: now, statuses: make(map[string]*adminStatus)}
}

// dropStaleAdminRole returns the principal without the admin role, where the account of the token is none any more or is gone. While the user
// module does not answer, what was known last holds, and before that the token: nobody can be demoted meanwhile either.
func (a *AdminChecker) dropStaleAdminRole(ctx context.Context, p contract.Principal) contract.Principal {
	if a == nil || !p.Admin() || p.External() {
		return p
	}
	if a.isAdmin(ctx, p.Subject) {
		return p
	}
	p.Roles = slices.DeleteFunc(slices.Clone(p.Roles), func(role string) bool { return role == contract.RoleAdmin })
	return p
}

func (a *AdminChecker) isAdmin(ctx context.Context, subject string) bool {
	entry := a.statusEntry(subject)
	entry.mu.Lock()
	defer entry.mu.Unlock()
	now := a.now()
	if !entry.checkedAt.IsZero() && now.Sub(entry.checkedAt) < replyTTL {
		return entry.isAdmin
	}
	entry.checkedAt = now
	// The account asks about itself, which needs no role. The answer is for all, so it does not end with the one request.
	ctx, cancel := context.WithTimeout(contract.WithPrincipal(context.WithoutCancel(ctx), contract.Principal{Subject: subject}), adminCheckTimeout)
	defer cancel()
	switch u, err := a.accounts.Get(ctx, user.GetRequest{ID: subject}); {
	case err == nil:
		entry.isAdmin = slices.Contains(u.Roles, contract.RoleAdmin)
	case status.CodeOf(err) == status.NotFound:
		entry.isAdmin = false
	}
	return entry.isAdmin
}

func (a *AdminChecker) statusEntry(subject string) *adminStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	entry := a.statuses[subject]
	if entry == nil {
		if len(a.statuses) >= maxCachedAdmins {
			clear(a.statuses)
		}
		entry = &adminStatus{isAdmin: true}
		a.statuses[subject] = entry
	}
	return entry
}
