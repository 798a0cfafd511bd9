package jobs

import (
	"context"
	"errors"
	"sync"
	"time"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

const (
	// abandonCheckInterval is how often a job that has not started checks whether its result is still wanted.
	abandonCheckInterval = 2 * PollInterval
	// errorRetention is how long the error of a failed job is kept in memory for the relay, if no claim has it.
	errorRetention = time.Minute
)

var errGoexit = errors.New("the job has ended its goroutine")

// job is the handling of one event in a background goroutine. It performs the steps that transition chooses, and decides nothing.
type job struct {
	runner *Runner
	// Request is the delivery that has started the job.
	Request
	// slots is the semaphore for which the job must wait, or nil. tenant is the ID of the tenant of the event's key.
	slots  *slots
	tenant string
	// done is closed when the job has its result.
	done chan struct{}
	// cancel ends the job's context. endTurn is nil unless the job has taken a turn as a suspect.
	cancel  context.CancelCauseFunc
	endTurn func()

	// state is guarded by Runner.mu.
	state state
}

// run is the job's goroutine.
func (j *job) run(ctx context.Context) {
	defer j.runner.cfg.Goroutines.End()
	defer j.runner.cfg.Ports.Closed.Track(ctx, j.Event.Key).End()
	ctx = context.WithValue(ctx, stopKey{}, j.runner.cfg.HasStopBegun)
	ctx, j.cancel = context.WithCancelCause(ctx)
	defer j.cancel(nil)
	stopWatching := context.AfterFunc(j.runner.cfg.Stopping(), func() { j.cancel(ErrStopping) })
	defer stopWatching()
	j.performSteps(ctx, input{isFull: j.slots.isFullFor(j.tenant)})
}

// performSteps reports the result of a step, and performs further steps until the job ends. If a step panics or calls runtime.Goexit, that
// step has failed, and the job continues from there.
func (j *job) performSteps(ctx context.Context, result input) {
	var interruption error
	defer func() {
		if interruption != nil {
			j.performSteps(ctx, input{err: interruption})
		}
	}()
	defer model.RecoverPanic(&interruption)
	interruption = errGoexit
	for {
		result.kind = stepEnded
		s, next := j.runner.apply(j, result)
		if next.kind == finish {
			interruption = nil
			j.finish(s)
			return
		}
		result = j.perform(ctx, s, next)
	}
}

// perform performs one step, and returns its result.
func (j *job) perform(ctx context.Context, s state, step action) (result input) {
	claims := j.runner.cfg.Claims
	switch step.kind {
	case checkReceipt:
		result.isHandled, result.err = j.runner.cfg.Ports.Inbox.HasReceipt(ctx, j.Receipt)
	case awaitSlot:
		result.err = j.acquireSlot(ctx)
	case takeClaim:
		result.claim, result.err = claims.write(j.lease(AttemptOf(ctx).Number))
	case replaceClaim:
		result.claim, result.err = claims.write(j.deletion(), j.lease(AttemptOf(ctx).Number))
	case retakeClaim:
		j.logCrashes(ctx, step.crashes)
		result.claim, result.err = claims.write(j.lease(AttemptOf(ctx).Number))
	case awaitShortTurn, awaitTurn:
		result.err = j.awaitTurn(ctx, step.kind == awaitShortTurn)
	case runWork, confirmReceipt:
		if s.hasClaim {
			stopRenewing := j.keepRenewing(AttemptOf(ctx).Number)
			defer stopRenewing()
		}
		result.ran, result.err = j.Work.Run(ctx, step.kind == confirmReceipt)
	case releaseClaim:
		result.claim, result.err = claims.write(j.release(""))
	case storeFailure:
		result.claim, result.err = claims.write(j.release(step.failure.Encode()))
	case markFetched:
		result.claim, result.err = claims.write(j.deletion(), j.release(step.failure.Encode()))
	case deleteClaim:
		_, result.err = claims.write(j.deletion())
	case deleteClaimLater:
		claims.enqueue(j.deletion())
	default:
		panic("jobs: the action is not a step")
	}
	return result
}

// finish frees what the job holds, and wakes the deliveries that wait for it.
func (j *job) finish(s state) {
	if j.endTurn != nil {
		j.endTurn()
	}
	if s.hasSlot {
		<-j.runner.Slots
		j.slots.release(j.tenant)
	}
	if s.phase == retained {
		time.AfterFunc(errorRetention, func() { j.runner.apply(j, input{kind: retentionEnded}) })
	}
	close(j.done)
}

// lease returns the write that takes or renews the job's claim. attempt is 0 while the job is not running.
func (j *job) lease(attempt int) *model.Claim {
	return &model.Claim{Receipt: j.Receipt, Tenant: j.Owner, Lease: j.runner.lease, Attempt: attempt}
}

// release returns the write that ends the lease of the job's claim. failure is encoded, and may be empty.
func (j *job) release(failure string) *model.Claim {
	return &model.Claim{Receipt: j.Receipt, Tenant: j.Owner, Failure: failure}
}

func (j *job) deletion() *model.Claim { return &model.Claim{Receipt: j.Receipt, Delete: true} }

func (j *job) logCrashes(ctx context.Context, crashes int) {
	if crashes > 0 {
		attrs := append(model.LogAttrs(j.Receipt.Subscriber, j.Event), "crashes", crashes)
		j.runner.cfg.Log.WarnContext(ctx, "a job starts again, because its process has died", attrs...)
	}
}

// acquireSlot waits until the subscriber's concurrency limit lets the job start.
func (j *job) acquireSlot(ctx context.Context) error {
	if request := j.slots.takeOrQueue(j.tenant); request != nil {
		if err := j.queueForSlot(ctx, request); err != nil {
			return err
		}
	}
	j.runner.Slots <- struct{}{}
	return nil
}

// queueForSlot waits for a slot, unless the job is abandoned or the consumer stops.
func (j *job) queueForSlot(ctx context.Context, request *slotRequest) error {
	waiting, stopWaiting := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stopWaiting()
	watcher.Go(func() {
		for tick := time.Tick(abandonCheckInterval); ; {
			select {
			case <-waiting.Done():
				return
			case <-tick:
			}
			if _, next := j.runner.apply(j, input{kind: abandonCheckDue}); next.kind == abandon {
				stopWaiting()
			}
		}
	})
	switch {
	case j.slots.await(waiting, request):
		return nil
	case ctx.Err() != nil:
		return ErrStopping
	default:
		return errQueued
	}
}

// awaitTurn keeps the claim while it waits for the job's turn as a suspect.
func (j *job) awaitTurn(ctx context.Context, isShort bool) (err error) {
	stopRenewing := j.keepRenewing(0)
	defer stopRenewing()
	j.endTurn, err = takeTurn(ctx)
	if err == nil && isShort {
		time.AfterFunc(shortTurn, j.endTurn)
	}
	return err
}

// keepRenewing renews the claim until stop is called. All jobs renew at the same moments, and so share one transaction.
func (j *job) keepRenewing(attempt int) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	first := time.AfterFunc(untilRenewal(), func() { // most jobs end sooner, and need no goroutine
		defer close(done)
		for ctx.Err() == nil {
			j.renew(attempt)
			_ = wake.Sleep(ctx, untilRenewal())
		}
	})
	return func() {
		cancel()
		if !first.Stop() {
			<-done
		}
	}
}

func (j *job) renew(attempt int) {
	claim, err := j.runner.cfg.Claims.write(j.lease(attempt))
	if err != nil {
		return // the writer has logged it, and the lease leaves time for another renewal
	}
	if _, next := j.runner.apply(j, input{kind: claimRenewed, claim: claim}); next.kind == interrupt {
		j.cancel(next.err)
	}
}
