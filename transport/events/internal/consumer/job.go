package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/contract"
	"holon/transport/events/internal/model"
	"holon/transport/internal/failedcall"
	"holon/transport/keyscope"
	"holon/transport/status"
	"holon/transport/wake"
)

const (
	// maxJobWait is how long a delivery waits for its event's background job before it responds "still running". It applies to
	// subscribers with a concurrency limit.
	//
	// The wait is short for two reasons. It delays a stopping node. And the relay may be using this delivery to test whether the
	// subscriber is available, while all other events wait.
	maxJobWait = 3 * time.Second
	// abandonCheckInterval is how often a background job that has not started checks whether its result is still wanted. The relay
	// stops polling for the result if the event was dropped, or has moved to another instance.
	abandonCheckInterval = 2 * model.JobPollInterval
	// jobErrorRetention is how long the error of a failed background job is kept in memory for the relay, if no claim has it.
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
	claims     *claimWriter
	// middleware is the module's chain of event middleware, or nil if the module has none.
	middleware message.HandlerFunc
	// prepareTimeout is how long the prepare function of events.OnPrepared may take.
	prepareTimeout time.Duration
	// slots is a semaphore that limits the running jobs. It is nil if the subscriber gets its events in batches. topicSlots has a
	// semaphore for each topic, if the limit applies to each.
	slots      chan struct{}
	topicSlots map[string]chan struct{}

	mu        sync.Mutex
	byReceipt map[model.Receipt]*job
}

// job is the handling of one event in a background goroutine.
type job struct {
	receipt model.Receipt
	// round is the model.AttrRound of the delivery that has started the job.
	round string
	// slots is the semaphore for which the job must wait, or nil. cancel ends the job's context.
	slots  chan struct{}
	cancel context.CancelCauseFunc
	// prepareCtx is the context of the event's prepare function while that function runs, and nil otherwise.
	prepareCtx atomic.Pointer[context.Context]
	// waiters counts the delivery requests that are currently waiting for this job's result.
	waiters atomic.Int32
	// polled shows that the relay still wants the job's result. It is set at the end of each request that has waited for the result.
	// started is set once the subscriber's concurrency limit has let the job start. overran is set once the relay has been told
	// that the job ignores its time limit.
	polled, started, overran atomic.Bool
	// done is closed when the job has ended. Its results, the fields below, may be read from then on.
	done chan struct{}
	ran  bool
	err  error
	// failureIsStored is true if the job's claim has err.
	failureIsStored bool
}

// mustWait reports whether the job's subscriber or topic is at its concurrency limit.
func (j *job) mustWait() bool { return j.slots != nil && len(j.slots) == cap(j.slots) }

func newJobRunner(cfg *Config, s contract.Subscriber, work *workTracker, writer *effectWriter, claims *claimWriter) *jobRunner {
	jr := &jobRunner{
		cfg: cfg, subscriber: s, work: work, writer: writer, middleware: buildMiddlewareChain(cfg.Middleware), claims: claims,
		prepareTimeout: cmp.Or(max(s.Timeout, 0), cfg.Settings.Timeout), byReceipt: make(map[model.Receipt]*job),
	}
	if n := model.ConcurrencyLimit(s); n > 0 {
		jr.slots = make(chan struct{}, n)
	}
	if n := model.TopicConcurrencyLimit(s); n > 0 {
		jr.topicSlots = make(map[string]chan struct{})
		for _, t := range s.Topics {
			jr.topicSlots[t.Info().Name] = make(chan struct{}, n)
		}
	}
	return jr
}

// awaitJob waits for the background job that handles an event, and first starts that job if there is none. ctx is the context of the
// delivery. With model.AttrNoWait, a new job is created only if the subscriber is below its concurrency limit. Otherwise awaitJob returns
// errJobQueued.
func (jr *jobRunner) awaitJob(ctx context.Context, r model.Receipt, e *model.Event, handler Handler, attrs message.Metadata) (ran bool, err error) {
	jr.mu.Lock()
	j := jr.byReceipt[r]
	if j == nil {
		j = &job{receipt: r, round: attrs[model.AttrRound], slots: cmp.Or(jr.topicSlots[e.Topic], jr.slots), done: make(chan struct{})}
		if attrs[model.AttrNoWait] != "" && j.mustWait() {
			jr.mu.Unlock()
			return false, errJobQueued
		}
		jr.byReceipt[r] = j
		jr.work.jobs.Begin()
		j.waiters.Add(1) // before the job can end
		go jr.run(context.WithoutCancel(ctx), j, r, e, handler)
	} else {
		j.waiters.Add(1)
	}
	jr.mu.Unlock()
	defer j.waiters.Add(-1)
	defer j.polled.Store(true)
	wait := time.Duration(math.MaxInt64)
	if deadline, ok := ctx.Deadline(); ok { // leave time for the response to reach the relay
		wait = time.Until(deadline) - min(time.Second, time.Until(deadline)/4)
	}
	if jr.slots != nil {
		wait = min(wait, maxJobWait)
	}
	select {
	case <-j.done:
		jr.removeJob(r, j)
		return j.ran, j.err
	case <-ctx.Done():
	case <-time.After(wait):
	}
	if p := j.prepareCtx.Load(); p != nil && errors.Is((*p).Err(), context.DeadlineExceeded) {
		j.overran.Store(true)
		return false, fmt.Errorf("the job ignores its context, and %s", jr.describePrepareTimeout())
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
// another job.
func (jr *jobRunner) run(ctx context.Context, j *job, r model.Receipt, e *model.Event, handler Handler) {
	defer jr.work.jobs.End()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	j.cancel = cancel
	defer context.AfterFunc(jr.work.stopping, func() { cancel(errStopping) })()
	defer func() {
		if j.err != nil && !errors.Is(j.err, errJobRunning) && !j.failureIsStored && j.waiters.Load() == 0 {
			time.AfterFunc(jobErrorRetention, func() { jr.removeJob(r, j) })
		} else {
			jr.removeJob(r, j)
		}
		close(j.done)
	}()
	defer recoverPanic(&j.err)
	// Duplicates are normal, because the relay polls for a job's result by sending the event again. They must not wait for free capacity.
	if needsClaim := handler.Prepare != nil || j.slots != nil; !needsClaim || j.mustWait() {
		var handled bool
		if handled, j.err = jr.cfg.Ports.Inbox.Has(ctx, r); j.err != nil {
			return
		} else if handled || !needsClaim {
			j.ran, j.err = jr.handleUnlessDuplicate(ctx, j, r, e, handler, handled)
			return
		}
	}
	if j.slots != nil {
		if j.err = j.acquireConcurrencySlot(ctx); j.err != nil {
			return
		}
		defer func() { <-j.slots }()
	}
	if j.slots != jr.slots { // for the metrics; it has space for the jobs of all topics
		jr.slots <- struct{}{}
		defer func() { <-jr.slots }()
	}
	jr.runWithClaim(ctx, j, e, handler)
}

// runWithClaim claims a job, runs it unless the claim forbids that, and sets the job's results.
func (jr *jobRunner) runWithClaim(ctx context.Context, j *job, e *model.Event, handler Handler) {
	c, endTurn := model.Claim{Receipt: j.receipt, Lease: shortLease, Attempt: AttemptOf(ctx).Number}, func() {}
	if jr.subscriber.Timeout > 0 || jr.subscriber.Concurrency > 0 {
		c.Lease = longLease
	}
	if c, j.err = jr.claims.take(c, j.round); j.err != nil || !c.Result.Held && !c.Result.Handled {
		j.err = cmp.Or(j.err, errJobRunning)
		return
	}
	defer func() {
		j.err = jr.claims.release(j, j.err)
		endTurn()
	}()
	defer recoverPanic(&j.err)
	if !c.Result.Handled && c.Result.Failure == "" && (!c.Result.Running || c.Result.Crashes > 0) { // the claim was taken over
		stop := jr.claims.keepRenewing(model.Claim{Receipt: c.Receipt, Lease: c.Lease}, j.cancel)
		endTurn, j.err = awaitTurn(ctx, c.Result.Crashes, jr.cfg.HasCrashed)
		if stop(); j.err != nil {
			return
		}
		if c.Result.Crashes > 0 {
			jr.cfg.Log.WarnContext(ctx, "a job starts again, because its process has died", append(logAttrs(c.Subscriber, e), "crashes", c.Result.Crashes)...)
		}
		c, j.err = jr.claims.write(c)
	}
	if j.err == nil && !c.Result.Handled {
		j.err = refusalOfClaim(c)
	}
	if j.err == nil {
		defer jr.claims.keepRenewing(c, j.cancel)()
		j.ran, j.err = jr.handleUnlessDuplicate(ctx, j, j.receipt, e, handler, c.Result.Handled)
	}
}

// acquireConcurrencySlot waits until the subscriber's concurrency limit lets the job start. It gives up if the relay stops polling for the job's
// result.
func (j *job) acquireConcurrencySlot(ctx context.Context) error {
	select {
	case j.slots <- struct{}{}:
		j.started.Store(true)
		return nil
	default:
	}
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
	case j.slots <- struct{}{}:
		j.started.Store(true)
		return nil
	case <-waiting.Done():
		if ctx.Err() != nil {
			return errStopping
		}
		return errJobQueued
	}
}

// handleUnlessDuplicate runs the event's prepare function and handler, through the middleware if there is any. It skips them if the event has been
// handled already.
func (jr *jobRunner) handleUnlessDuplicate(ctx context.Context, j *job, r model.Receipt, e *model.Event, handler Handler, alreadyHandled bool) (ran bool, err error) {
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
	// transaction, so that the slow step is not repeated. This applies only to a subscriber with a concurrency limit.
	for until := time.Now().Add(jr.prepareTimeout); ; {
		var handlerErr error
		ran, err = jr.runHandlerInTransaction(ctx, r, handler.NeedsTransaction, func(ctx context.Context) error {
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
// not canceled with the job. Without needsTransaction, run has none of the module's code, so the receipt can join a batch.
func (jr *jobRunner) runHandlerInTransaction(ctx context.Context, r model.Receipt, needsTransaction bool, run func(context.Context) error) (bool, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jr.cfg.Settings.Timeout)
	defer cancel()
	call := jr.writer.newCall(ctx, r, run)
	call.mayShare = call.mayShare || !needsTransaction
	return jr.writer.runWithReceipt(ctx, call)
}

// callPrepareFunc runs the slow part of an event's handling, which precedes the transaction, with a timeout. That part is the prepare function
// that the module has passed to events.OnPrepared.
func (jr *jobRunner) callPrepareFunc(ctx context.Context, j *job, e *model.Event, handler Handler) error {
	limited, cancel := context.WithTimeout(ctx, jr.prepareTimeout)
	defer cancel()
	limited, nameFailedCall := failedcall.Track(contract.WithKeyScope(limited, keyscope.Of(limited))) // each run may use its keys once
	j.prepareCtx.Store(&limited)
	defer j.prepareCtx.Store(nil)
	began := time.Now()
	err := handler.Prepare(limited, e)
	switch {
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil && limited.Err() != nil:
		return fmt.Errorf("the job %s: %s", jr.describePrepareTimeout(), nameFailedCall(err).Error()) // not wrapped, so that it always counts
	case err != nil:
		return nameFailedCall(err)
	case errors.Is(limited.Err(), context.DeadlineExceeded):
		jr.cfg.Log.WarnContext(ctx, "a job has succeeded, but only after its time limit",
			append(logAttrs(jr.subscriber.Name, e), "took", time.Since(began), "hint", "it "+jr.describePrepareTimeout())...)
	}
	return nil
}

// errReceiptLost means that an event was recorded as handled, but the record has disappeared since the check, for example because the
// database was restored.
var errReceiptLost = status.New(status.Unavailable, "", "the event was handled, but the record of that is gone")
