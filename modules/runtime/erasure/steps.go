package erasure

import (
	"context"
	"fmt"
	"runtime/debug"

	"holon/modules/runtime/erasure/records"
	"holon/modules/runtime/erasure/tenantrows"
	"holon/modules/runtime/erasure/tenantwork"
)

// doStep does the step after r.Done, and records that.
func (p *Participant) doStep(ctx context.Context, r records.Record) error {
	step := r.Done + 1
	if step != records.Close { // a tenant's long job must not hold up other erasures
		if err := p.stepSlots.Acquire(ctx, 1); err != nil {
			return err
		}
		defer p.stepSlots.Release(1)
	}
	if step > records.Close {
		isClaimed, err := p.claim(ctx, r)
		if !isClaimed {
			return err
		}
	}
	var deletedRows int64
	var stepErr error
	switch step {
	case records.Check:
		p.noteActivity(r.Tenant, "checks its tables")
		_, stepErr = p.check(ctx, r.Tenant)
	case records.Close:
		stepErr = p.closeTenant(ctx, r)
	case records.RunOnErase:
		stepErr = p.runHooks(ctx, r.Tenant)
	default:
		deletedRows, stepErr = p.deleteTenant(ctx, r.Tenant)
	}
	_, err := p.update(ctx, r.Tenant, func(now *records.Record) {
		if now.ClaimedBy == p.db.LeaseID() {
			now.ClaimedBy = ""
		}
		if !isAtSameStep(*now, r) {
			return
		}
		now.DeletedRows += deletedRows
		if stepErr == nil {
			now.Done = step
			now.ClosedBy = ""
		}
	})
	if stepErr != nil {
		return stepErr
	}
	return err
}

// isAtSameStep is false if another replica, a restore or a new sweep has changed which step the module must do.
func isAtSameStep(a, b records.Record) bool { return a.Sweep == b.Sweep && a.Done == b.Done }

// check fails if the owner of one of the module's tables is unclear. It begins an export, which runs tenantrows.Check, and also refuses an
// ID that the first table with the tenant's rows stores in another form.
func (p *Participant) check(ctx context.Context, tenant string) (hasRows bool, err error) {
	firstRow, _, err := tenantrows.Export(tenantwork.Exempt(ctx), p.db, tenant, "", 1)
	return len(firstRow) > 0, err
}

// closeTenant waits until the tenant's work has ended on all nodes of the module, and keeps nodes from starting that would serve it again.
// This node has closed the tenant when it read r.
func (p *Participant) closeTenant(ctx context.Context, r records.Record) error {
	if !hasClosed(r, p.db.LeaseID()) {
		p.noteActivity(r.Tenant, "waits for a transaction, handler, job or step of the tenant to end")
	}
	if err := p.work.AwaitIdle(ctx, r.Tenant); err != nil {
		return err
	}
	if err := p.confirmClosed(ctx, r); err != nil { // first, because the lock would stop a running replica of an earlier release
		return err
	}
	if err := p.store.LockOutEarlierReleases(ctx); err != nil {
		return err
	}
	return p.confirmClosed(ctx, r) // such a replica may have started just before the lock
}

func (p *Participant) runHooks(ctx context.Context, id string) (err error) {
	p.noteActivity(id, "runs its OnErase functions")
	tenant, err := parseTenant(p.hub.tenant, id)
	if err != nil && len(p.hooks) > 0 {
		return err
	}
	defer func() {
		if value := recover(); value != nil {
			p.log.Error("a function of OnErase has panicked", "panic", value, "stack", string(debug.Stack()))
			err = fmt.Errorf("OnErase: panic: %v", value)
		}
	}()
	ctx = tenantwork.Exempt(p.db.Tenant().Mark(tenant.With(ctx)))
	for _, hook := range p.hooks {
		if err := hook(ctx); err != nil {
			return fmt.Errorf("OnErase: %w", err)
		}
	}
	return nil
}

// deleteTenant deletes the module's rows before holon's own records, which a trigger may add to.
func (p *Participant) deleteTenant(ctx context.Context, tenant string) (rows int64, err error) {
	p.noteActivity(tenant, "deletes the tenant's data")
	if rows, err = tenantrows.Delete(tenantwork.Exempt(ctx), p.db, tenant); err != nil {
		return rows, err
	}
	return rows, p.work.Delete(ctx, tenant)
}
