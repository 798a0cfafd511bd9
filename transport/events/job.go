package events

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/status"
	"holon/transport/wake"
)

// An event with a preparation is handled by a job, which does not depend on the hand-over that began it. A hand-over waits for the job
// as long as it may, and then answers that the job is at work. The next hand-over of the event waits for the same job. So a job may take
// longer than a call between nodes, outlives its publisher's node, and never runs beside itself.

// JobInbox is an Inbox that helps to run a job only once.
type JobInbox interface {
	// Has reports whether a receipt is there.
	Has(ctx context.Context, r Receipt) (bool, error)
	// Shared reports whether other nodes have the inbox too. If not, Claim must not be called.
	Shared() bool
	// Claim reserves the job of a receipt for a holder, for some time from now on, and reports false while another holder has it.
	// No time gives it back.
	Claim(ctx context.Context, r Receipt, holder string, during time.Duration) (bool, error)
}

const (
	// A job is claimed for claimDuration, again after each claimRenewInterval. So that of a node that has died begins elsewhere within claimDuration.
	claimDuration      = 30 * time.Second
	claimRenewInterval = 10 * time.Second
	// maxJobWait is how long a hand-over waits for a job that is declared to take long. A node that stops waits for the hand-over, and
	// so do other keys if it is a probe.
	maxJobWait = 3 * time.Second
	// abandonCheckInterval is how often a job that waits for its turn checks that it is still asked for. If not, it has gone to another instance, or was
	// dropped.
	abandonCheckInterval = 2 * jobPollInterval
	// jobErrorRetention is how long the error of a job waits for a hand-over to take it to the relay.
	jobErrorRetention = time.Minute
)

// errJobRunning says that the event's job is at work, here or on another node.
var errJobRunning = errors.New("the subscriber is still working on the event")

// errJobQueued is errJobRunning for a job that waits for its turn.
var errJobQueued = fmt.Errorf("%w: it waits for its turn", errJobRunning)

// errStopping is what becomes of a job that its node's stop has ended. It does not count as an attempt.
var errStopping = status.New(status.Unavailable, "", "the subscriber's node is stopping")

// jobRunner are those of one subscriber in this process.
type jobRunner struct {
	*subscriberHandler
	// prepareTimeout is how long a preparation may take.
	prepareTimeout time.Duration
	// slots has an element for each job at work. It is nil where the subscriber declares no limits.
	slots chan struct{}
	// inbox is nil where the module's inbox is of no help.
	inbox JobInbox

	mu        sync.Mutex
	byReceipt map[Receipt]*job
}

// job is the handling of one event.
type job struct {
	// prepareCtx is the context of the preparation while that runs.
	prepareCtx atomic.Pointer[context.Context]
	// waiters counts the hand-overs that wait for it.
	waiters atomic.Int32
	// polled is set when a hand-over stops waiting for it, begun when it has a place.
	polled, started atomic.Bool
	// done is closed when ran and err are set.
	done chan struct{}
	ran  bool
	err  error
}

func newJobRunner(h *subscriberHandler) *jobRunner {
	js := &jobRunner{subscriberHandler: h, prepareTimeout: h.intake.params.Settings.Timeout, inbox: h.intake.inbox.jobs, byReceipt: make(map[Receipt]*job)}
	if h.subscriber.Timeout > 0 {
		js.prepareTimeout = h.subscriber.Timeout
	}
	if n := concurrencyOf(h.subscriber); n > 0 {
		js.slots = make(chan struct{}, n)
	}
	return js
}

// await waits for the event's job, and begins it unless it is there. ctx is the hand-over's.
func (jr *jobRunner) await(ctx context.Context, r Receipt, e *Event, handler Handler, when urgency) (ran bool, err error) {
	jr.mu.Lock()
	j := jr.byReceipt[r]
	if j == nil && when == atOnce && jr.slotsFull() {
		jr.mu.Unlock()
		return false, errJobQueued
	}
	if j == nil {
		j = &job{done: make(chan struct{})}
		jr.byReceipt[r] = j
		detached := context.WithoutCancel(ctx)
		jr.intake.working.Go(func() { jr.run(detached, j, r, e, handler) })
	}
	j.waiters.Add(1)
	jr.mu.Unlock()
	defer j.waiters.Add(-1)
	defer j.polled.Store(true)
	if deadline, ok := ctx.Deadline(); ok { // the answer needs time to get there
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-min(time.Second, time.Until(deadline)/4)))
		defer cancel()
	}
	if jr.slots != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxJobWait)
		defer cancel()
	}
	select {
	case <-j.done:
		jr.remove(r, j)
		return j.ran, j.err
	case <-ctx.Done():
	}
	if p := j.prepareCtx.Load(); p != nil && errors.Is((*p).Err(), context.DeadlineExceeded) {
		return false, fmt.Errorf("prepare: ignores its context, and %s", jr.timeoutText())
	}
	if err := jr.intake.writer.watchdog.stuckError(r); err != nil {
		return false, err
	}
	if jr.slots != nil && !j.started.Load() {
		return false, errJobQueued
	}
	return false, errJobRunning
}

func (jr *jobRunner) timeoutText() string {
	if jr.subscriber.Timeout > 0 {
		return fmt.Sprintf("takes longer than the subscriber's Timeout of %s", jr.prepareTimeout)
	}
	return fmt.Sprintf("takes longer than delivery.timeout (%s): declare a Timeout for the subscriber", jr.prepareTimeout)
}

func (jr *jobRunner) remove(r Receipt, j *job) {
	jr.mu.Lock()
	defer jr.mu.Unlock()
	if jr.byReceipt[r] == j {
		delete(jr.byReceipt, r)
	}
}

// run is the job's goroutine.
func (jr *jobRunner) run(ctx context.Context, j *job, r Receipt, e *Event, handler Handler) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(jr.intake.stopped, func() { cancel(errStopping) })()
	defer func() {
		if p := recover(); p != nil {
			j.err = status.Wrap(fmt.Errorf("panic: %v\n%s", p, debug.Stack()))
		}
		if j.err != nil && !errors.Is(j.err, errJobRunning) && j.waiters.Load() == 0 {
			time.AfterFunc(jobErrorRetention, func() { jr.remove(r, j) })
		} else {
			jr.remove(r, j)
		}
		close(j.done)
	}()
	handled := jr.finishedMeanwhile(ctx, r)
	if jr.slots != nil && !handled {
		if j.err = jr.acquireSlot(ctx, j); j.err != nil {
			return
		}
		defer func() { <-jr.slots }()
		if jr.inbox != nil && jr.inbox.Shared() {
			var release func()
			if release, j.err = jr.claim(ctx, j, r, cancel); j.err != nil {
				return
			}
			defer release()
		}
	}
	j.ran, j.err = jr.process(ctx, j, r, e, handler, handled)
}

// slotsFull reports whether a new job would have to wait for its turn.
func (jr *jobRunner) slotsFull() bool { return jr.slots != nil && len(jr.slots) == cap(jr.slots) }

// finishedMeanwhile looks for the receipt of a job that would have to wait. One that ended between two hand-overs must not queue again to say so.
func (jr *jobRunner) finishedMeanwhile(ctx context.Context, r Receipt) bool {
	if jr.inbox == nil || !jr.slotsFull() {
		return false
	}
	has, err := jr.inbox.Has(ctx, r)
	return has && err == nil // work asks again, and reports the error
}

// acquireSlot waits for the job's turn, as long as hand-overs ask for the job.
func (jr *jobRunner) acquireSlot(ctx context.Context, j *job) error {
	waiting, abandon := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer abandon()
	watcher.Go(func() { // beside the send, which would go to the end of the queue each time that it began again
		for tick := time.Tick(abandonCheckInterval); ; {
			select {
			case <-waiting.Done():
				return
			case <-tick:
			}
			if j.waiters.Load() == 0 && !j.polled.Swap(false) {
				abandon()
			}
		}
	})
	select {
	case jr.slots <- struct{}{}:
		j.started.Store(true)
		return nil
	case <-waiting.Done():
		if ctx.Err() != nil {
			return errStopping
		}
		return errJobQueued
	}
}

// claim keeps other nodes from the job until release is called. If another node takes it all the same, because the server could not be
// reached for too long, lost is called.
func (jr *jobRunner) claim(ctx context.Context, j *job, r Receipt, onLost context.CancelCauseFunc) (release func(), err error) {
	holder := jr.intake.holder
	if claimed, err := jr.inbox.Claim(ctx, r, holder, claimDuration); err != nil {
		return nil, err
	} else if !claimed {
		return nil, errJobRunning
	}
	ctx = context.WithoutCancel(ctx)
	renewing, stop := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		wake.Every(renewing, claimRenewInterval, func(ctx context.Context) {
			if claimed, err := jr.inbox.Claim(ctx, r, holder, claimDuration); err == nil && !claimed {
				onLost(errJobRunning)
			}
		})
	})
	return func() {
		stop()
		renewer.Wait()
		if j.err != nil && classify(j.err) == verdictRejected && j.waiters.Load() == 0 {
			return // the relay should hear of the failure before another node begins again
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, _ = jr.inbox.Claim(ctx, r, holder, 0) // or it runs out
	}, nil
}

// errReceiptLost is the error of an event whose receipt was there a moment ago, as before a restore.
var errReceiptLost = status.New(status.Unavailable, "", "the event was handled, and its receipt is gone")

// process prepares the event, unless it has been handled, and writes its effect.
func (jr *jobRunner) process(ctx context.Context, j *job, r Receipt, e *Event, handler Handler, handled bool) (ran bool, err error) {
	if jr.inbox != nil && !handled {
		if handled, err = jr.inbox.Has(ctx, r); err != nil {
			return false, err
		}
	}
	if !handled && jr.middleware != nil {
		return jr.runWithMiddleware(ctx, j, r, e, handler)
	}
	return jr.attempt(ctx, j, r, e, handler, handled)
}

// attempt is one try at preparation and effect. A middleware may ask for several.
func (jr *jobRunner) attempt(ctx context.Context, j *job, r Receipt, e *Event, handler Handler, handled bool) (ran bool, err error) {
	if !handled && handler.prepare != nil {
		if err := jr.prepare(ctx, j, e, handler); err != nil {
			return false, err
		}
	}
	// Work that has ended well counts, however late. Long work is not done again because the store is away for a moment.
	for until := time.Now().Add(jr.prepareTimeout); ; {
		var handlerErr error
		ran, err = jr.writeEffect(ctx, r, func(ctx context.Context) error {
			if handlerErr = errReceiptLost; !handled {
				handlerErr = handler.handle(ctx, e)
			}
			return handlerErr
		})
		if jr.slots == nil || !isUnavailable(err) || isUnavailable(handlerErr) || time.Now().After(until) {
			return ran, err
		}
		select {
		case <-ctx.Done():
			return false, err
		case <-time.After(time.Second):
		}
	}
}

func (jr *jobRunner) writeEffect(ctx context.Context, r Receipt, run func(context.Context) error) (bool, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jr.intake.params.Settings.Timeout)
	defer cancel()
	return jr.intake.writer.runOnce(ctx, r, run)
}

// prepare runs the preparation within its limit.
func (jr *jobRunner) prepare(ctx context.Context, j *job, e *Event, handler Handler) error {
	limited, cancel := context.WithTimeout(ctx, jr.prepareTimeout)
	defer cancel()
	j.prepareCtx.Store(&limited)
	defer j.prepareCtx.Store(nil)
	began := time.Now()
	err := handler.prepare(limited, e)
	switch {
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil && limited.Err() != nil:
		return fmt.Errorf("prepare: %s: %s", jr.timeoutText(), err.Error()) // not wrapped: it counts as an attempt, whatever its code
	case err != nil:
		return fmt.Errorf("prepare: %w", err)
	case errors.Is(limited.Err(), context.DeadlineExceeded):
		jr.intake.params.Log.WarnContext(ctx, "the preparation of an event has ended well after its time limit",
			append(jr.logAttrs(e), "took", time.Since(began), "hint", "it "+jr.timeoutText())...)
	}
	return nil
}
