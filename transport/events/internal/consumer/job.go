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
	// A claim is a lease in the database that keeps other nodes from running the same job. It lasts claimDuration, and is renewed
	// every claimRenewInterval. So another node can take over the job of a dead node within claimDuration.
	claimDuration      = 30 * time.Second
	claimRenewInterval = 10 * time.Second
	// maxJobWait is how long a delivery waits for its background job before it responds "still running". It applies to subscribers
	// that declare a Timeout or a Concurrency. The wait is short because it delays a stopping node. It also delays other keys while
	// the relay is testing, with this delivery, whether the subscriber is available.
	maxJobWait = 3 * time.Second
	// abandonCheckInterval is how often a queued job checks that the relay still polls it. If not, the job has moved to another
	// instance or was dropped.
	abandonCheckInterval = 2 * model.JobPollInterval
	// jobErrorRetention is how long the error of a job is kept for the relay's next poll.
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
	work       *activeWork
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
	// waiters counts the deliveries that wait for the job.
	waiters atomic.Int32
	// polled is set whenever a delivery stops waiting for the job, and shows that the relay still wants the result. started is set
	// when the job has passed the concurrency limit.
	polled, started atomic.Bool
	// done is closed after ran and err are set.
	done chan struct{}
	ran  bool
	err  error
}

func newJobRunner(cfg *Config, s contract.Subscriber, work *activeWork, writer *effectWriter, claimHolder string) *jobRunner {
	jr := &jobRunner{
		cfg: cfg, subscriber: s, work: work, writer: writer, middleware: buildMiddlewareChain(cfg.Middleware), claimHolder: claimHolder,
		prepareTimeout: cmp.Or(max(s.Timeout, 0), cfg.Settings.Timeout), byReceipt: make(map[model.Receipt]*job),
	}
	if n := model.ConcurrencyOf(s); n > 0 {
		jr.slots = make(chan struct{}, n)
	}
	return jr
}

// awaitJob waits for the background job that handles an event, and first starts that job if there is none. ctx is the context of the
// delivery. If noWait is true and the subscriber is at its concurrency limit, await starts no new job and returns errJobQueued.
func (jr *jobRunner) awaitJob(ctx context.Context, r model.Receipt, e *model.Event, handler Handler, noWait bool) (ran bool, err error) {
	jr.mu.Lock()
	j := jr.byReceipt[r]
	if j == nil && noWait && jr.slotsFull() {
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
	if err := jr.writer.watchdog.stuckError(r); err != nil {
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

// run is the goroutine of a job, and processes one event. If the subscriber has a concurrency limit, run first waits for a free slot.
// On PostgreSQL it then also claims the job, so that no other node runs it.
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
		if j.err = jr.acquireSlot(ctx, j); j.err != nil {
			return
		}
		defer func() { <-jr.slots }()
		if jr.cfg.Store.Shared {
			var release func()
			if release, j.err = jr.claimJob(ctx, j, r, cancel); j.err != nil {
				return
			}
			defer release()
		}
	}
	j.ran, j.err = jr.process(ctx, j, r, e, handler, handled)
}

// slotsFull reports whether the subscriber is at its concurrency limit, so that a new job would have to wait.
func (jr *jobRunner) slotsFull() bool { return jr.slots != nil && len(jr.slots) == cap(jr.slots) }

// isAlreadyHandled reports whether the event has been handled already. It checks only if the subscriber is at its concurrency limit.
// A job may finish between two of the relay's polls, and the next poll should not wait in the queue only to learn that.
func (jr *jobRunner) isAlreadyHandled(ctx context.Context, r model.Receipt) bool {
	if !jr.slotsFull() {
		return false
	}
	has, err := jr.cfg.Store.Inbox.Has(ctx, r)
	return has && err == nil // after an error, process checks again and returns it
}

// acquireSlot waits until the subscriber's concurrency limit lets the job start. It gives up if the relay stops polling for the job's
// result.
func (jr *jobRunner) acquireSlot(ctx context.Context, j *job) error {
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

// claimJob keeps other nodes from running the job until release is called. If the database is unreachable for too long, another node may
// take the claim over, and onLost is called.
func (jr *jobRunner) claimJob(ctx context.Context, j *job, r model.Receipt, onLost context.CancelCauseFunc) (release func(), err error) {
	holder := jr.claimHolder
	if claimed, err := jr.cfg.Store.Inbox.Claim(ctx, r, holder, claimDuration); err != nil {
		return nil, err
	} else if !claimed {
		return nil, errJobRunning
	}
	ctx = context.WithoutCancel(ctx)
	renewing, stop := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		wake.Every(renewing, claimRenewInterval, func(ctx context.Context) {
			if claimed, err := jr.cfg.Store.Inbox.Claim(ctx, r, holder, claimDuration); err == nil && !claimed {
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
		_, _ = jr.cfg.Store.Inbox.Claim(ctx, r, holder, 0) // releases the claim; after an error it expires
	}, nil
}

// process runs the event's prepare function and handler, through the middleware if there is any. It skips them if the event has been
// handled already.
func (jr *jobRunner) process(ctx context.Context, j *job, r model.Receipt, e *model.Event, handler Handler, alreadyHandled bool) (ran bool, err error) {
	if !alreadyHandled {
		if alreadyHandled, err = jr.cfg.Store.Inbox.Has(ctx, r); err != nil {
			return false, err
		}
	}
	if !alreadyHandled && jr.middleware != nil {
		return jr.runWithMiddleware(ctx, j, r, e, handler)
	}
	return jr.attempt(ctx, j, r, e, handler, alreadyHandled)
}

// attempt runs the event's prepare function, and then its handler in a transaction. A middleware may cause several attempts for one
// event.
func (jr *jobRunner) attempt(ctx context.Context, j *job, r model.Receipt, e *model.Event, handler Handler, alreadyHandled bool) (ran bool, err error) {
	if !alreadyHandled && handler.Prepare != nil {
		if err := jr.prepare(ctx, j, e, handler); err != nil {
			return false, err
		}
	}
	// The prepare function has succeeded, which counts even if it was late. If the database is briefly unavailable, retry only the
	// transaction, so that long work is not repeated.
	for until := time.Now().Add(jr.prepareTimeout); ; {
		var handlerErr error
		ran, err = jr.writeEffect(ctx, r, func(ctx context.Context) error {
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

// writeEffect runs a handler in the transaction that also records the event as handled. The transaction has its own timeout, and is
// not canceled with the job.
func (jr *jobRunner) writeEffect(ctx context.Context, r model.Receipt, run func(context.Context) error) (bool, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jr.cfg.Settings.Timeout)
	defer cancel()
	return jr.writer.runWithReceipt(ctx, r, run)
}

// prepare calls the prepare function of events.OnPrepared, with its timeout.
func (jr *jobRunner) prepare(ctx context.Context, j *job, e *model.Event, handler Handler) error {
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
