package erasure

import (
	"context"
	"errors"
	"slices"
	"time"

	"holon/modules/runtime/erasure/records"
	"holon/transport/contract"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
)

// retryBackoff paces a step that fails, and the attempts to reach a module. A module that ends a step tells the others at once.
var retryBackoff = wake.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}

// wakeDriver tells the driver of a record that it has changed. It starts the driver if the record needs one.
func (p *Participant) wakeDriver(r records.Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch changed := p.drivers[r.Tenant]; {
	case changed != nil:
		wake.Notify(changed)
	case p.spawn != nil && !r.IsFinished():
		changed = make(chan struct{}, 1)
		p.drivers[r.Tenant] = changed
		p.spawn(func(ctx context.Context) { p.drive(ctx, r.Tenant, changed) })
	}
}

// removeFinishedDriver reports whether a tenant's driver must end. A later change of the record then starts another.
func (p *Participant) removeFinishedDriver(tenant string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.memory.record(tenant).IsFinished() {
		return false
	}
	delete(p.drivers, tenant)
	p.memory.setActivity(tenant, activity{})
	return true
}

// drive works on a tenant's erasure until it is finished, or ctx ends. changed receives when the record has changed.
func (p *Participant) drive(ctx context.Context, tenant string, changed <-chan struct{}) {
	for retries := 0; ctx.Err() == nil && !p.removeFinishedDriver(tenant); {
		err := p.advance(ctx, tenant)
		if ctx.Err() == nil {
			p.noteOutcome(tenant, err)
		}
		select {
		case <-ctx.Done():
		case <-changed:
			retries = 0
		case <-time.After(wake.Jitter(retryBackoff.Delay(retries))):
			retries++
		}
	}
}

// advance does the module's next step. If the record allows none, it tries to move the erasure on.
func (p *Participant) advance(ctx context.Context, tenant string) error {
	r, err := p.update(ctx, tenant, func(*records.Record) {})
	switch {
	case err != nil || r.IsFinished():
		return err
	case r.HasWork():
		return p.doStep(ctx, r)
	}
	caller := contract.Caller(p.module)
	results := p.hub.callAll(ctx, caller, request{Operation: opMerge, Erasure: r.Erasure})
	latest := r.Merge(mergeResults(results))
	if !slices.ContainsFunc(results, func(res result) bool { return !res.hasDoneStep(latest) }) {
		latest = latest.Next(time.Now())
	}
	if latest != r.Erasure {
		p.hub.callAll(ctx, caller, request{Operation: opMerge, Erasure: latest}) // a module that misses it asks again
	}
	return nil
}

// waitError ends an attempt at a step that must wait for another replica. Its text is an activity.
type waitError string

func (e waitError) Error() string { return string(e) }

// noteOutcome keeps the outcome of an attempt for reports. It logs the first failure in a row.
func (p *Participant) noteOutcome(tenant string, err error) {
	wait, isWait := errors.AsType[waitError](err)
	if err == nil || isWait {
		p.memory.setActivity(tenant, activity{text: string(wait)})
		return
	}
	if !p.memory.activity(tenant).isFailing {
		p.log.Warn("a step of an erasure has failed, trying again", tenancy.LogKey, tenant, "err", err)
	}
	p.memory.setActivity(tenant, activity{text: "fails, and tries again: " + err.Error(), isFailing: true})
}

// noteActivity says what the module does now. A failure stays visible while its step is tried again.
func (p *Participant) noteActivity(tenant, text string) {
	if !p.memory.activity(tenant).isFailing {
		p.memory.setActivity(tenant, activity{text: text})
	}
}
