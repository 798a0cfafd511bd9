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

// Confirm repeats the check of Admit if the request has waited since then, as for a slow body. a may be nil.
func (a *TenantAccess) Confirm(ctx context.Context, timeout time.Duration) error {
	if a == nil || time.Since(a.admittedAt) < membershipInterval {
		return nil
	}
	ctx, cancel := withDefaultTimeout(ctx, timeout)
	defer cancel()
	return a.checkAgain(ctx)
}

// Watch checks each second that the caller still has all that Admit has found, and calls onLost if not. It also calls onLost if the
// directory cannot say, unless mustFinish returns true. mustFinish may be nil, and onLost may be called several times.
//
// stop ends the checks, and waits for a running one.
func (a *TenantAccess) Watch(mustFinish func() bool, onLost func(error)) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(a.request.Context()))
	done := make(chan struct{})
	// Most requests end before the first check, and so need no goroutine.
	first := time.AfterFunc(time.Until(a.admittedAt.Add(membershipInterval)), func() {
		defer close(done)
		a.checkUntilLost(ctx, func(err error) bool {
			if isAuthOutage(err) && mustFinish != nil && mustFinish() {
				return false
			}
			onLost(err)
			return true
		})
	})
	return func() {
		cancel()
		if !first.Stop() {
			<-done
		}
	}
}

// checkUntilLost passes each failure of a check to end, until that reports that it has ended the request.
func (a *TenantAccess) checkUntilLost(ctx context.Context, end func(error) bool) {
	ticker := time.NewTicker(membershipInterval)
	defer ticker.Stop()
	for {
		overdue := time.AfterFunc(membershipInterval, func() { end(errTenantUnchecked) }) // even if the directory ignores its context
		limited, cancel := context.WithTimeout(ctx, membershipInterval)
		err := a.checkAgain(limited)
		cancel()
		overdue.Stop()
		if ctx.Err() != nil || (err != nil && end(err)) {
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
	if a.HasKey() {
		if _, err := a.gate.authenticateKey(ctx, a.key); err != nil {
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
