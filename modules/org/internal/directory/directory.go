// Package directory finds the organisation and the roles of each request, on a gateway's node.
//
// It keeps the module's results, so that an ordinary request makes no call. While it has results, it polls the module's change log, and
// drops those of each organisation that has changed. Without a recent poll no result counts, so an outage admits nobody.
package directory

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holon/modules/org"
	"holon/modules/org/internal/secondfactor"
	"holon/modules/org/internal/secret"
	"holon/transport/contract"
	"holon/transport/web"
)

const pollInterval = time.Second

// Directory implements web.TenantDirectory and modules.Runner.
type Directory struct {
	module org.Directory
	roles  []string
	log    *slog.Logger
	cache  cache

	stop   context.CancelFunc
	poller sync.WaitGroup
}

// New returns a directory for a program with its own roles.
func New(module org.Directory, ownRoles []string, log *slog.Logger) *Directory {
	return &Directory{module: module, roles: append([]string{org.Owner, org.Admin}, ownRoles...), log: log}
}

// Roles implements web.TenantDirectory.
func (d *Directory) Roles() []string { return d.roles }

// Find implements web.TenantDirectory. It never refuses by a cached result, so a new member or role works at once, and an outsider causes
// the same call whether or not the organisation exists.
func (d *Directory) Find(ctx context.Context, q web.TenantQuery) (web.Membership[string], error) {
	query := org.AccessQuery{Org: q.Name, Host: q.Host, User: q.Caller.Subject}
	if secret.IsOrgKey(q.Caller) {
		query = org.AccessQuery{Org: q.Name, Host: q.Host, Key: q.Caller.Key}
	}
	if access, ok := d.cache.get(query); ok {
		if m := membershipOf(q.Caller, access); admits(q.Rule, m) {
			return m, nil
		}
	}
	began := time.Now()
	access, err := d.module.FindAccess(ctx, query)
	if err != nil {
		return web.Membership[string]{}, err
	}
	m := membershipOf(q.Caller, access)
	if admits(q.Rule, m) {
		d.cache.put(query, access, began)
	}
	return m, nil
}

// membershipOf applies the rules that depend on how the caller has signed in, which a cached result cannot know. A key is never an admin
// or an owner, an owner is an admin too, and a person may need a second factor.
func membershipOf(caller contract.Principal, a org.Access) web.Membership[string] {
	roles := slices.Clone(a.Roles)
	switch {
	case caller.Key != "":
		roles = slices.DeleteFunc(roles, func(role string) bool { return role == org.Owner || role == org.Admin })
	case slices.Contains(roles, org.Owner) && !slices.Contains(roles, org.Admin):
		roles = append(roles, org.Admin)
	}
	m := web.Membership[string]{Tenant: a.Org, IsMember: a.IsMember, Roles: roles}
	if a.RequireSecondFactor && secondfactor.IsMissing(caller) {
		m.Refusal = secondfactor.ErrRequired
	}
	return m
}

func admits(rule contract.TenantRule, m web.Membership[string]) bool {
	if m.Refusal != nil && !rule.IgnoresRefusal {
		return rule.IsOpen
	}
	hasRole := slices.ContainsFunc(rule.Roles, func(role string) bool { return slices.Contains(m.Roles, role) })
	return rule.IsOpen || hasRole || (m.IsMember && len(rule.Roles) == 0)
}

// IsKey implements web.TenantDirectory.
func (d *Directory) IsKey(token string) bool { return secret.KeyID(token) != "" }

// AuthenticateKey implements web.TenantDirectory.
func (d *Directory) AuthenticateKey(ctx context.Context, token string) (p contract.Principal, err error) {
	id := secret.KeyID(token)
	query := org.KeyQuery{ID: id, Digest: secret.Digest(token)}
	access, ok := d.cache.get(query)
	hasExpired := access.ExpiresAt != nil && !time.Now().Before(*access.ExpiresAt)
	if !ok || hasExpired {
		began := time.Now()
		if access, err = d.module.CheckKey(ctx, query); err != nil {
			return p, err
		}
		d.cache.put(query, access, began)
	}
	return secret.KeyPrincipal(id), nil
}

// Invalidate ends the results for an organisation that a request to this gateway has changed, so that the client's next request sees
// the change.
func (d *Directory) Invalidate(id string) { d.cache.invalidate(id) }

// Start begins the polls.
func (d *Directory) Start(ctx context.Context) error {
	ctx, d.stop = context.WithCancel(context.WithoutCancel(ctx))
	d.poller.Go(func() {
		for ticks := time.Tick(pollInterval); ; {
			select {
			case <-ctx.Done():
				return
			case <-ticks:
				d.poll(ctx)
			}
		}
	})
	return nil
}

// Stop ends the polls.
func (d *Directory) Stop() {
	d.stop()
	d.poller.Wait()
}

func (d *Directory) poll(ctx context.Context) {
	after, ok := d.cache.nextPoll()
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxPollAge)
	defer cancel()
	began := time.Now()
	changes, err := d.module.ListChanges(ctx, after)
	if err != nil {
		d.log.DebugContext(ctx, "changes of organisations not read", "err", err)
		return
	}
	d.cache.apply(after, changes, began)
}
