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

// adminTimeout bounds the question whether somebody still is an admin.
const adminTimeout = time.Second

// maxAdmins is how many are remembered.
const maxAdmins = 1024

// Accounts is what Admins asks of the user module.
type Accounts interface {
	Get(ctx context.Context, r user.GetRequest) (user.User, error)
}

// Admins tells whether who was an admin when a token was issued still is one. It asks the user module, and remembers the answer for as
// long as those about API keys. Revocations do not replace it: a user node of an earlier release demotes and deletes without one, also
// as a replica beside later ones.
type Admins struct {
	accounts Accounts
	now      func() time.Time

	mu    sync.Mutex
	known map[string]*admin
}

// admin is what was found out last. Its lock is held while somebody asks: the others need the answer too.
type admin struct {
	mu    sync.Mutex
	asked time.Time
	is    bool
}

// NewAdmins returns one that remembers nobody yet.
func NewAdmins(a Accounts, now func() time.Time) *Admins {
	return &Admins{accounts: a, now: now, known: make(map[string]*admin)}
}

// confirmed returns the principal without the admin role, where the account of the token is none any more or is gone. While the user
// module does not answer, what was known last holds, and before that the token: nobody can be demoted meanwhile either.
func (a *Admins) confirmed(ctx context.Context, p contract.Principal) contract.Principal {
	if a == nil || !p.Admin() || p.External() {
		return p
	}
	if a.still(ctx, p.Subject) {
		return p
	}
	p.Roles = slices.DeleteFunc(slices.Clone(p.Roles), func(role string) bool { return role == contract.RoleAdmin })
	return p
}

func (a *Admins) still(ctx context.Context, subject string) bool {
	one := a.of(subject)
	one.mu.Lock()
	defer one.mu.Unlock()
	now := a.now()
	if !one.asked.IsZero() && now.Sub(one.asked) < answerLife {
		return one.is
	}
	one.asked = now
	// The account asks about itself, which needs no role. The answer is for all, so it does not end with the one request.
	ctx, cancel := context.WithTimeout(contract.WithPrincipal(context.WithoutCancel(ctx), contract.Principal{Subject: subject}), adminTimeout)
	defer cancel()
	switch u, err := a.accounts.Get(ctx, user.GetRequest{ID: subject}); {
	case err == nil:
		one.is = slices.Contains(u.Roles, contract.RoleAdmin)
	case status.CodeOf(err) == status.NotFound:
		one.is = false
	}
	return one.is
}

func (a *Admins) of(subject string) *admin {
	a.mu.Lock()
	defer a.mu.Unlock()
	one := a.known[subject]
	if one == nil {
		if len(a.known) >= maxAdmins {
			clear(a.known)
		}
		one = &admin{is: true}
		a.known[subject] = one
	}
	return one
}
