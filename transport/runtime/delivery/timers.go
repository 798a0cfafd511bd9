package delivery

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
)

const (
	// timerBatchSize limits how many timers fire in one transaction, because the transaction blocks the module's other writes.
	timerBatchSize = 256
	// maxTimerSleep is the longest pause between two checks for due timers. A change of the wall clock can make a timer due without
	// waking the sleeping loop, so the loop must check regularly.
	maxTimerSleep = time.Minute
	// timerRetryDelay is the pause after timers could not fire.
	timerRetryDelay = time.Second
	// failingTimerDelay is the pause between the attempts of a timer that has failed more than once.
	failingTimerDelay = 30 * time.Second
	// During a burst of timers, the runner scans past it for those of other tenants. It does so after scanPause, or after scanPauseFactor
	// times as long as the last scan took. One scan passes the bursts of up to maxScanBatches tenants.
	scanPause       = 250 * time.Millisecond
	scanPauseFactor = 4
	maxScanBatches  = 8
)

// timerRunner fires a module's timers when they are due.
type timerRunner struct {
	store model.TimerPort
	// topics has the names of the topics that this release publishes.
	topics []string
	clock  *Clock
	log    *slog.Logger
	// isLeader reports whether this node is the one that fires the module's timers. admit returns an error while the outbox refuses
	// a tenant's new events, and its timers then wait.
	isLeader, isDraining func() bool
	admit                func(tenancy.Tenant) error
	// nextScan is the earliest time for fireBehindBurst. It is used only if hasTenants is true.
	hasTenants bool
	nextScan   time.Time
	// fire publishes the event of a timer, in the transaction that deletes the timer.
	fire func(context.Context, model.Timer) error
	// changed wakes the timer loop when a timer may be due before the loop's next check.
	changed chan struct{}
	// nextCheck is when the timer loop will next check for due timers, in Unix microseconds.
	nextCheck atomic.Int64
	// earliest is the due time of the earliest timer at the last heartbeat, in Unix microseconds. leaderSkips is set if that timer has
	// stayed overdue for two heartbeats, as one does whose topic the leader's release lacks. This node then fires it.
	earliest    atomic.Int64
	leaderSkips atomic.Bool
}

// run fires timers until ctx ends.
func (r *timerRunner) run(ctx context.Context) {
	outage := model.NewOutageLogger(r.log, "timers fire again")
	for {
		r.nextCheck.Store(math.MaxInt64) // the check may miss a timer that is set meanwhile, so every new timer must wake the loop
		wait, err := r.fireDueTimers(ctx)
		outage.RecordResult(ctx, "could not fire due timers, trying again", err)
		r.nextCheck.Store(time.Now().Add(wait).UnixMicro())
		select {
		case <-ctx.Done():
			return
		case <-r.changed:
		case <-time.After(wait):
		}
	}
}

// fireDueTimers fires all due timers, and returns the time until the next check. It uses r.clock, so a sudden forward jump of the wall clock
// does not fire timers early.
func (r *timerRunner) fireDueTimers(ctx context.Context) (wait time.Duration, err error) {
	if !r.isLeader() && (!r.leaderSkips.Swap(false) || r.isDraining()) {
		return maxTimerSleep, nil
	}
	var refused refusedTenants
	for ctx.Err() == nil {
		now := r.clock.now()
		due, next, err := r.dueTimers(ctx, now, refused.ids)
		switch {
		case err != nil:
			return timerRetryDelay, err
		case len(due) == 0 && refused.reason != nil:
			return timerRetryDelay, refused.reason
		case len(due) == 0 && next.IsZero():
			return maxTimerSleep, nil
		case len(due) == 0:
			return min(max(next.Sub(now), 0), maxTimerSleep), nil
		}
		err = r.fireAdmitted(ctx, due, &refused)
		if r.hasTenants && len(due) == timerBatchSize && !time.Now().Before(r.nextScan) {
			err = cmp.Or(err, r.fireBehindBurst(ctx, due, &refused))
		}
		if err != nil {
			return timerRetryDelay, err
		}
	}
	return 0, nil
}

// refusedTenants are those whose timers wait until the next check, because the outbox refuses their events.
type refusedTenants struct {
	ids    []string
	reason error
}

// dueTimers returns a batch of timers that leaves out some tenants. next is known only if it leaves out none.
func (r *timerRunner) dueTimers(ctx context.Context, now time.Time, except []string) (due []model.Timer, next time.Time, err error) {
	switch {
	case except == nil:
		return r.store.DueTimers(ctx, r.topics, now, timerBatchSize)
	case r.hasTenants:
		due, err = r.store.DueTimersExcept(ctx, except, r.topics, now, timerBatchSize)
	}
	return due, time.Time{}, err
}

// fireAdmitted fires the timers of the tenants that may publish, and adds the others to refused.
func (r *timerRunner) fireAdmitted(ctx context.Context, due []model.Timer, refused *refusedTenants) error {
	for _, tenant := range tenantsOfTimers(due) {
		if err := r.admit(tenant); err != nil {
			refused.ids = append(refused.ids, tenant.ID)
			refused.reason = err
		}
	}
	admitted := slices.DeleteFunc(slices.Clone(due), func(t model.Timer) bool {
		_, tenant := tenancy.Split(t.Key)
		return slices.Contains(refused.ids, tenant.ID)
	})
	if len(admitted) == 0 {
		return nil
	}
	if r.store.Fire(ctx, admitted, r.fire) == nil {
		return nil
	}
	return r.fireSingly(ctx, admitted)
}

// fireSingly fires each timer in a transaction of its own, and postpones those that fail. If that fails too, the database is at fault.
func (r *timerRunner) fireSingly(ctx context.Context, due []model.Timer) error {
	for _, t := range due {
		err := r.store.Fire(ctx, []model.Timer{t}, r.fire)
		if err != nil && r.postpone(ctx, t, err) != nil {
			return err
		}
	}
	return nil
}

// postpone moves a timer that could not fire behind the other due timers, and stores the reason in it.
func (r *timerRunner) postpone(ctx context.Context, t model.Timer, reason error) error {
	isFirstFailure := model.FailureOfTimer(&t) == ""
	delay := failingTimerDelay
	if isFirstFailure {
		delay = timerRetryDelay
	}
	model.SetTimerFailure(&t, reason)
	err := r.store.PostponeTimer(ctx, t, r.clock.now().Add(delay))
	if err == nil && isFirstFailure {
		r.log.ErrorContext(ctx, "a timer could not fire, and is tried again", tenancy.LogAttrs(t.Key,
			"topic", t.Topic, "key", tenancy.PlainKey(tenancy.Repair(t.Key)), "err", reason, "hint", "holon events due "+t.Topic)...)
	}
	return err
}

// fireBehindBurst fires due timers of the tenants that have none in a full batch.
func (r *timerRunner) fireBehindBurst(ctx context.Context, batch []model.Timer, refused *refusedTenants) (failure error) {
	began := time.Now()
	defer func() {
		r.nextScan = time.Now().Add(max(scanPause, scanPauseFactor*time.Since(began)))
	}()
	served := slices.Clone(refused.ids)
	for i := 0; i < maxScanBatches && len(batch) == timerBatchSize; i++ {
		for _, tenant := range tenantsOfTimers(batch) {
			served = append(served, tenant.ID)
		}
		var err error
		batch, err = r.store.DueTimersExcept(ctx, served, r.topics, r.clock.now(), timerBatchSize)
		if err != nil {
			return err
		}
		failure = cmp.Or(failure, r.fireAdmitted(ctx, batch, refused))
	}
	return failure
}

// tenantsOfTimers returns each tenant of the timers once.
func tenantsOfTimers(timers []model.Timer) (tenants []tenancy.Tenant) {
	for _, t := range timers {
		if _, tenant := tenancy.Split(t.Key); !slices.Contains(tenants, tenant) {
			tenants = append(tenants, tenant)
		}
	}
	return tenants
}

// wakeIfDueBeforeNextCheck wakes the timer loop if a new timer is due before the loop's next check.
func (r *timerRunner) wakeIfDueBeforeNextCheck(due time.Time) {
	if due.UnixMicro() < r.nextCheck.Load() {
		wake.Notify(r.changed)
	}
}

// wakeIfDueSoon wakes the timer loop if a timer is due within two seconds (twice relay.HeartbeatInterval). The relay calls it for timers
// that another node may have set.
func (r *timerRunner) wakeIfDueSoon(due time.Time) {
	r.leaderSkips.Store(r.earliest.Swap(due.UnixMicro()) == due.UnixMicro() && r.clock.now().Sub(due) > 2*relay.HeartbeatInterval)
	if due.Sub(r.clock.now()) < 2*relay.HeartbeatInterval {
		wake.Notify(r.changed)
	}
}
