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

// adminCheckTimeout limits one call that checks whether a user is still an admin.
const adminCheckTimeout = time.Second

// maxCachedAdmins limits the cache of an AdminChecker. A full cache is emptied.
const maxCachedAdmins = 1024

// AccountGetter is the part of the user module that an AdminChecker calls.
type AccountGetter interface {
	Get(ctx context.Context, r user.GetRequest) (user.User, error)
}

// AdminChecker checks whether a user whose token has the admin role is still an admin. It calls the user module and caches the reply
// for replyTTL. The list of revoked tokens is not enough for this: a restore of the user module's data can take a role or an account
// away without adding to that list.
type AdminChecker struct {
	accounts AccountGetter
	now      func() time.Time

	mu       sync.Mutex
	statuses map[string]*adminStatus
}

// adminStatus is the result of the last check of one user. Its lock is held during a check, so that concurrent requests wait for the
// same reply.
type adminStatus struct {
	mu        sync.Mutex
	checkedAt time.Time
	isAdmin   bool
}

// NewAdminChecker returns an AdminChecker with an empty cache.
func NewAdminChecker(a AccountGetter, now func() time.Time) *AdminChecker {
	return &AdminChecker{accounts: a, now: now, statuses: make(map[string]*adminStatus)}
}

// dropStaleAdminRole removes the admin role from a principal whose account was demoted or deleted. While the user module is
// unreachable, it uses the last result for the account. Without such a result, it trusts the token. An outage cannot hide a new
// demotion, because demoting needs the user module too.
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
	// Call the user module as the account itself, since reading one's own account needs no role. Other requests share the reply, so
	// the call must not be canceled with this request.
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
