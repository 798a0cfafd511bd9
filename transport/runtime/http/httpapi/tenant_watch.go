package httpapi

import (
	"context"
	"slices"
	"time"

	"holon/transport/status"
)

// membershipInterval is the time from the start of one check of a stream's membership to the next, and also the limit on a check. A
// stream thus ends at most 2 s after the start of its last successful check, which leaves 3 s of the promised 5 s to the directory's cache.
const membershipInterval = time.Second

var errMembershipLost = status.New(status.PermissionDenied, "tenant_lost", "the caller has lost the membership or a role in the tenant")

// Watch checks each second that the caller still has all that Admit has found. If not, or if the directory cannot say, it calls onLost
// once. stop ends the checks, and waits for a running one.
func (a *TenantAccess) Watch(onLost func(error)) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(a.request.Context()))
	done := make(chan struct{})
	// Most requests end before the first check, and so need no goroutine.
	first := time.AfterFunc(time.Until(a.admittedAt.Add(membershipInterval)), func() {
		defer close(done)
		a.checkUntilLost(ctx, onLost)
	})
	return func() {
		cancel()
		if !first.Stop() {
			<-done
		}
	}
}

func (a *TenantAccess) checkUntilLost(ctx context.Context, onLost func(error)) {
	ticker := time.NewTicker(membershipInterval)
	defer ticker.Stop()
	for {
		overdue := time.AfterFunc(membershipInterval, func() { onLost(errTenantUnchecked) }) // even if the directory ignores its context
		err := a.checkAgain(ctx)
		if !overdue.Stop() || ctx.Err() != nil {
			return
		}
		if err != nil {
			onLost(err)
			return
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// checkAgain repeats the lookups of Authenticate and Admit.
func (a *TenantAccess) checkAgain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, membershipInterval)
	defer cancel()
	if a.HasKey() {
		if _, _, err := a.gate.authenticateKey(ctx, a.key); err != nil {
			return err
		}
	}
	current, err := a.gate.find(ctx, a.query)
	if err == nil && !current.includes(a.admitted) {
		return errMembershipLost
	}
	return err
}

// includes reports whether m is for the same tenant as earlier, and has all of its rights.
func (m Membership) includes(earlier Membership) bool {
	isLost := func(role string) bool { return !m.hasRole(role) }
	return m.Tenant == earlier.Tenant && (m.IsMember || !earlier.IsMember) && !slices.ContainsFunc(earlier.Roles, isLost)
}
