package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/contract"
	"holon/transport/events/internal/model"
	"holon/transport/status"
	"holon/transport/wake"
)

const (
	// A node claims a background job with a lease in the database, so that no other node runs the job. The lease lasts claimDuration,
	// and is renewed every claimRenewInterval. If the node dies, another node can take over within claimDuration.
	claimDuration      = 30 * time.Second
	claimRenewInterval = 10 * time.Second
	// maxJobWait is how long a delivery waits for its event's background job before it responds "still running". It applies to
	// subscribers that declare a Timeout or a Concurrency.
	//
	// The wait is short for two reasons. It delays a stopping node. And the relay may be using this delivery to test whether the
	// subscriber is available, while all other events wait.
	maxJobWait = 3 * time.Second
	// abandonCheckInterval is how often a background job that has not started checks whether its result is still wanted. The relay
	// stops polling for the result if the event was dropped, or has moved to another instance.
	abandonCheckInterval = 2 * model.JobPollInterval
	// jobErrorRetention is how long the error of a failed background job is kept, so that the relay can still fetch it.
	jobErrorRetention = time.Minute
)

// errJobRunning means that the event's job is still running, here or on another node.
var errJobRunning = errors.New("the subscriber is still working on the event")

// errJobQueued means that the event's job has not started yet, because the subscriber is at its concurrency limit. It wraps
// errJobRunning.
var errJobQueued = fmt.Errorf("%w: the job waits for a free slot", errJobRunning)

// errStopping is returned for work that was refused or canceled because the consumer is stopping. It does not count as a failed
// delivery attempt.
var errStopping = status.New(status.Unavailable, "", "the subscriber's node is stopping")

// jobRunner handles one subscriber's slow events in background goroutines, called jobs. An event becomes a job if it has a prepare
// function or middleware.
//
// A delivery waits for the job only for a limited time, and then responds that the job is still running. The relay sends the event
// again, and that delivery waits for the same job. So a job may take longer than an RPC call, survives a crash of the publishing node,
// and never runs twice at once.
type jobRunner struct {
	cfg        *Config
	subscriber contract.Subscriber
	work       *workTracker
	writer     *effectWriter
	// middleware is the module's chain of event middleware, or nil if the module has none.
	middleware message.HandlerFunc
	// claimHolder identifies this consumer in the database leases (claims) that keep two nodes from running the same job.
	claimHolder string
	// prepareTimeout is how long the prepare function of events.OnPrepared may take.
	prepareTimeout time.Duration
	// slots is a semaphore that limits the running jobs. It is nil if the subscriber declares neither a Timeout nor a Concurrency.
	slots chan struct{}

	mu        sync.Mutex
	byReceipt map[model.Receipt]*job
}

// job is the handling of one event in a background goroutine.
type job struct {
	// prepareCtx is the context of the event's prepare function while that function runs, and nil otherwise.
	prepareCtx atomic.Pointer[context.Context]
	// waiters counts the delivery requests that are currently waiting for this job's result.
	waiters atomic.Int32
	// polled shows that the relay still wants the job's result. It is set at the end of each request that has waited for the result.
	// started is set once the subscriber's concurrency limit has let the job start.
	polled, started atomic.Bool
	// done is closed when the job has ended. Its results, the fields ran and err, may be read from then on.
	done chan struct{}
	ran  bool
	err  error
}

func newJobRunner(cfg *Config, s contract.Subscriber, work *workTracker, writer *effectWriter, claimHolder string) *jobRunner {
	jr := &jobRunner{
		cfg: cfg, subscriber: s, work: work, writer: writer, middleware: buildMiddlewareChain(cfg.Middleware), claimHolder: claimHolder,
		prepareTimeout: cmp.Or(max(s.Timeout, 0), cfg.Settings.Timeout), byReceipt: make(map[model.Receipt]*job),
	}
	if n := model.ConcurrencyLimit(s); n > 0 {
		jr.slots = make(chan struct{}, n)
	}
	return jr
}

// awaitJob waits for the background job that handles an event, and first starts that job if there is none. ctx is the context of the
// delivery. With noWait, a new job is created only if the subscriber is below its concurrency limit. Otherwise awaitJob returns
// errJobQueued.
func (jr *jobRunner) awaitJob(ctx context.Context, r model.Receipt, e *model.Event, handler Handler, noWait bool) (ran bool, err error) {
	jr.mu.Lock()
	j := jr.byReceipt[r]
	if j == nil && noWait && jr.atConcurrencyLimit() {
		jr.mu.Unlock()
		return false, errJobQueued
	}
	if j == nil {
		j = &job{done: make(chan struct{})}
		jr.byReceipt[r] = j
		jr.work.jobs.Begin()
		go jr.run(context.WithoutCancel(ctx), j, r, e, handler)
	}
	j.waiters.Add(1)
	jr.mu.Unlock()
	defer j.waiters.Add(-1)
	defer j.polled.Store(true)
	if deadline, ok := ctx.Deadline(); ok { // leave time for the response to reach the relay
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
		jr.removeJob(r, j)
		return j.ran, j.err
	case <-ctx.Done():
	}
	if p := j.prepareCtx.Load(); p != nil && errors.Is((*p).Err(), context.DeadlineExceeded) {
		return false, fmt.Errorf("prepare: ignores its context, and %s", jr.describePrepareTimeout())
	}
	if err := jr.writer.watchdog.errorIfStuck(r); err != nil {
		return false, err
	}
	if jr.slots != nil && !j.started.Load() {
		return false, errJobQueued
	}
	return false, errJobRunning
}

// describePrepareTimeout returns the part of an error message that says which timeout the prepare function has exceeded.
func (jr *jobRunner) describePrepareTimeout() string {
	if jr.subscriber.Timeout > 0 {
		return fmt.Sprintf("takes longer than the subscriber's Timeout of %s", jr.prepareTimeout)
	}
	return fmt.Sprintf("takes longer than delivery.timeout (%s): declare a Timeout for the subscriber", jr.prepareTimeout)
}

func (jr *jobRunner) removeJob(r model.Receipt, j *job) {
	jr.mu.Lock()
	defer jr.mu.Unlock()
	if jr.byReceipt[r] == j {
		delete(jr.byReceipt, r)
	}
}

// run handles one event in a background goroutine. If the subscriber has a concurrency limit, run first waits until the limit allows
// another job. On PostgreSQL such a job also takes a lease in the database, so that no other node runs it.
func (jr *jobRunner) run(ctx context.Context, j *job, r model.Receipt, e *model.Event, handler Handler) {
	defer jr.work.jobs.End()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(jr.work.stopping, func() { cancel(errStopping) })()
	defer func() {
		if j.err != nil && !errors.Is(j.err, errJobRunning) && j.waiters.Load() == 0 {
			time.AfterFunc(jobErrorRetention, func() { jr.removeJob(r, j) })
		} else {
			jr.removeJob(r, j)
		}
		close(j.done)
	}()
	defer recoverPanic(&j.err)
	handled := jr.isAlreadyHandled(ctx, r)
	if jr.slots != nil && !handled {
		if j.err = jr.acquireConcurrencySlot(ctx, j); j.err != nil {
			return
		}
		defer func() { <-jr.slots }()
		if jr.cfg.Ports.Shared {
			var release func()
			if release, j.err = jr.claimJob(ctx, j, r, cancel); j.err != nil {
				return
			}
			defer release()
		}
	}
	j.ran, j.err = jr.handleUnlessDuplicate(ctx, j, r, e, handler, handled)
}

// atConcurrencyLimit reports whether the subscriber is at its concurrency limit, so that a new job would have to wait.
func (jr *jobRunner) atConcurrencyLimit() bool {
	return jr.slots != nil && len(jr.slots) == cap(jr.slots)
}

// isAlreadyHandled reports whether the event has been handled already, so that a duplicate need not wait for free capacity. Duplicates
// are normal, because the relay polls for a job's result by sending the event again. Below the concurrency limit nothing waits, so the
// result is then false without a check.
func (jr *jobRunner) isAlreadyHandled(ctx context.Context, r model.Receipt) bool {
	if !jr.atConcurrencyLimit() {
		return false
	}
	has, err := jr.cfg.Ports.Inbox.Has(ctx, r)
	return has && err == nil // after an error, handleUnlessDuplicate checks again and returns the error
}

// acquireConcurrencySlot waits until the subscriber's concurrency limit lets the job start. It gives up if the relay stops polling for the job's
// result.
func (jr *jobRunner) acquireConcurrencySlot(ctx context.Context, j *job) error {
	waiting, abandon := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer abandon()
	watcher.Go(func() { // a separate goroutine, because a send that is restarted loses its place in the channel's queue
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

// claimJob takes a lease in the database that keeps other nodes from running the job, until release is called. If the database is
// unreachable for too long, another node may take the lease over. claimJob then calls onLost.
func (jr *jobRunner) claimJob(ctx context.Context, j *job, r model.Receipt, onLost context.CancelCauseFunc) (release func(), err error) {
	holder := jr.claimHolder
	if claimed, err := jr.cfg.Ports.Inbox.Claim(ctx, r, holder, claimDuration); err != nil {
		return nil, err
	} else if !claimed {
		return nil, errJobRunning
	}
	ctx = context.WithoutCancel(ctx)
	renewing, stop := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		wake.Every(renewing, claimRenewInterval, func(ctx context.Context) {
			if claimed, err := jr.cfg.Ports.Inbox.Claim(ctx, r, holder, claimDuration); err == nil && !claimed {
				onLost(errJobRunning)
			}
		})
	})
	return func() {
		stop()
		renewer.Wait()
		if j.err != nil && verdictForError(j.err) == model.VerdictRejected && j.waiters.Load() == 0 {
			return // keep the claim, so that the relay gets the error before another node starts the job again
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, _ = jr.cfg.Ports.Inbox.Claim(ctx, r, holder, 0) // releases the claim; after an error it expires
	}, nil
}

// handleUnlessDuplicate runs the event's prepare function and handler, through the middleware if there is any. It skips them if the event has been
// handled already.
func (jr *jobRunner) handleUnlessDuplicate(ctx context.Context, j *job, r model.Receipt, e *model.Event, handler Handler, alreadyHandled bool) (ran bool, err error) {
	if !alreadyHandled {
		if alreadyHandled, err = jr.cfg.Ports.Inbox.Has(ctx, r); err != nil {
			return false, err
		}
	}
	if !alreadyHandled && jr.middleware != nil {
		return jr.runWithMiddleware(ctx, j, r, e, handler)
	}
	return jr.prepareAndHandle(ctx, j, r, e, handler, alreadyHandled)
}

// prepareAndHandle makes one attempt to handle an event. It calls the optional prepare function outside a transaction, and then the handler
// inside a transaction. A middleware may cause several attempts for one event.
func (jr *jobRunner) prepareAndHandle(ctx context.Context, j *job, r model.Receipt, e *model.Event, handler Handler, alreadyHandled bool) (ran bool, err error) {
	if !alreadyHandled && handler.Prepare != nil {
		if err := jr.callPrepareFunc(ctx, j, e, handler); err != nil {
			return false, err
		}
	}
	// The slow preparation step has succeeded, even if it exceeded its timeout. If the database is briefly unavailable, retry only the
	// transaction, so that the slow step is not repeated. This applies only to a subscriber that declares a Timeout or a Concurrency.
	for until := time.Now().Add(jr.prepareTimeout); ; {
		var handlerErr error
		ran, err = jr.runHandlerInTransaction(ctx, r, func(ctx context.Context) error {
			if handlerErr = errReceiptLost; !alreadyHandled {
				handlerErr = handler.Handle(ctx, e)
			}
			return handlerErr
		})
		if jr.slots == nil || !isUnavailable(err) || isUnavailable(handlerErr) || time.Now().After(until) {
			return ran, err
		}
		if wake.Sleep(ctx, time.Second) != nil {
			return false, err
		}
	}
}

// runHandlerInTransaction runs a handler in the transaction that also records the event as handled. The transaction has its own timeout, and is
// not canceled with the job.
func (jr *jobRunner) runHandlerInTransaction(ctx context.Context, r model.Receipt, run func(context.Context) error) (bool, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jr.cfg.Settings.Timeout)
	defer cancel()
	return jr.writer.runWithReceipt(ctx, r, run)
}

// callPrepareFunc runs the slow part of an event's handling, which precedes the transaction, with a timeout. That part is the prepare function
// that the module has passed to events.OnPrepared.
func (jr *jobRunner) callPrepareFunc(ctx context.Context, j *job, e *model.Event, handler Handler) error {
	limited, cancel := context.WithTimeout(ctx, jr.prepareTimeout)
	defer cancel()
	j.prepareCtx.Store(&limited)
	defer j.prepareCtx.Store(nil)
	began := time.Now()
	err := handler.Prepare(limited, e)
	switch {
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil && limited.Err() != nil:
		return fmt.Errorf("prepare: %s: %s", jr.describePrepareTimeout(), err.Error()) // not wrapped, so that it counts as an attempt whatever its code
	case err != nil:
		return fmt.Errorf("prepare: %w", err)
	case errors.Is(limited.Err(), context.DeadlineExceeded):
		jr.cfg.Log.WarnContext(ctx, "the preparation of an event has ended well after its time limit",
			append(logAttrs(jr.subscriber.Name, e), "took", time.Since(began), "hint", "it "+jr.describePrepareTimeout())...)
	}
	return nil
}

// errReceiptLost means that an event was recorded as handled, but the record has disappeared since the check, for example because the
// database was restored.
var errReceiptLost = status.New(status.Unavailable, "", "the event was handled, and its receipt is gone")
