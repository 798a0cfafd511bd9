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
	// A claim on a job lasts claimDuration, and is renewed every claimRenewInterval. So another node can take over the job of a dead
	// node within claimDuration.
	claimDuration      = 30 * time.Second
	claimRenewInterval = 10 * time.Second
	// maxJobWait is how long a delivery waits for the job of a subscriber that declares limits. It is short because a stopping node
	// waits for the delivery, and so do other keys if the delivery is a probe.
	maxJobWait = 3 * time.Second
	// abandonCheckInterval is how often a queued job checks that the relay still polls it. If not, the job has moved to another
	// instance or was dropped.
	abandonCheckInterval = 2 * model.JobPollInterval
	// jobErrorRetention is how long the error of a job is kept for the relay's next poll.
	jobErrorRetention = time.Minute
)

// errJobRunning means that the event's job is still running, here or on another node.
var errJobRunning = errors.New("the subscriber is still working on the event")

// errJobQueued is errJobRunning for a job that still waits for a slot.
var errJobQueued = fmt.Errorf("%w: the job waits for a free slot", errJobRunning)

// errStopping is the error of work that the consumer's stop has refused or canceled. It does not count as an attempt.
var errStopping = status.New(status.Unavailable, "", "the subscriber's node is stopping")

// jobRunner runs the jobs of one subscriber in this process.
//
// An event with a preparation or with middleware is handled by a job, in a goroutine that does not depend on the delivery that started
// it. A delivery waits for the job as long as it may, and then responds that the job is still running. The next delivery of the event
// waits for the same job. So a job may take longer than a call between nodes, survives the publishing node, and never runs twice at
// once.
type jobRunner struct {
	cfg        *Config
	subscriber contract.Subscriber
	work       *activeWork
	writer     *effectWriter
	// middleware is nil if the module has none.
	middleware message.HandlerFunc
	// claimHolder is the name under which this consumer claims jobs.
	claimHolder string
	// prepareTimeout is how long a preparation may take.
	prepareTimeout time.Duration
	// slots has an element for each running job. It is nil if the subscriber declares no limits.
	slots chan struct{}

	mu        sync.Mutex
	byReceipt map[model.Receipt]*job
}

// job is the handling of one event.
type job struct {
	// prepareCtx is the context of the preparation while that runs, and nil otherwise.
	prepareCtx atomic.Pointer[context.Context]
	// waiters counts the deliveries that wait for the job.
	waiters atomic.Int32
	// polled is set whenever a delivery stops waiting for the job. started is set when the job has a slot.
	polled, started atomic.Bool
	// done is closed after ran and err are set.
	done chan struct{}
	ran  bool
	err  error
}

func newJobRunner(cfg *Config, s contract.Subscriber, work *activeWork, writer *effectWriter, claimHolder string) *jobRunner {
	jr := &jobRunner{
		cfg: cfg, subscriber: s, work: work, writer: writer, middleware: buildChain(cfg.Middleware), claimHolder: claimHolder,
		prepareTimeout: cmp.Or(max(s.Timeout, 0), cfg.Settings.Timeout), byReceipt: make(map[model.Receipt]*job),
	}
	if n := model.ConcurrencyOf(s); n > 0 {
		jr.slots = make(chan struct{}, n)
	}
	return jr
}

// await starts the event's job unless it exists, and waits for it. ctx is the context of the delivery. With noWait, await starts no
// job that would have to wait for a slot.
func (jr *jobRunner) await(ctx context.Context, r model.Receipt, e *model.Event, handler Handler, noWait bool) (ran bool, err error) {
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
		jr.remove(r, j)
		return j.ran, j.err
	case <-ctx.Done():
	}
	if p := j.prepareCtx.Load(); p != nil && errors.Is((*p).Err(), context.DeadlineExceeded) {
		return false, fmt.Errorf("prepare: ignores its context, and %s", jr.timeoutText())
	}
	if err := jr.writer.watchdog.stuckError(r); err != nil {
		return false, err
	}
	if jr.slots != nil && !j.started.Load() {
		return false, errJobQueued
	}
	return false, errJobRunning
}

// timeoutText describes the preparation's timeout for an error message.
func (jr *jobRunner) timeoutText() string {
	if jr.subscriber.Timeout > 0 {
		return fmt.Sprintf("takes longer than the subscriber's Timeout of %s", jr.prepareTimeout)
	}
	return fmt.Sprintf("takes longer than delivery.timeout (%s): declare a Timeout for the subscriber", jr.prepareTimeout)
}

func (jr *jobRunner) remove(r model.Receipt, j *job) {
	jr.mu.Lock()
	defer jr.mu.Unlock()
	if jr.byReceipt[r] == j {
		delete(jr.byReceipt, r)
	}
}

// run is the goroutine of a job. It acquires a slot and a claim if the subscriber declares limits, and then processes the event.
func (jr *jobRunner) run(ctx context.Context, j *job, r model.Receipt, e *model.Event, handler Handler) {
	defer jr.work.jobs.End()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(jr.work.stopping, func() { cancel(errStopping) })()
	defer func() {
		if j.err != nil && !errors.Is(j.err, errJobRunning) && j.waiters.Load() == 0 {
			time.AfterFunc(jobErrorRetention, func() { jr.remove(r, j) })
		} else {
			jr.remove(r, j)
		}
		close(j.done)
	}()
	defer recoverPanic(&j.err)
	handled := jr.finishedMeanwhile(ctx, r)
	if jr.slots != nil && !handled {
		if j.err = jr.acquireSlot(ctx, j); j.err != nil {
			return
		}
		defer func() { <-jr.slots }()
		if jr.cfg.Store.Shared {
			var release func()
			if release, j.err = jr.claim(ctx, j, r, cancel); j.err != nil {
				return
			}
			defer release()
		}
	}
	j.ran, j.err = jr.process(ctx, j, r, e, handler, handled)
}

// slotsFull reports whether a new job would have to wait for a slot.
func (jr *jobRunner) slotsFull() bool { return jr.slots != nil && len(jr.slots) == cap(jr.slots) }

// finishedMeanwhile checks for the receipt of a job that would have to wait for a slot. A job that has finished between two polls must
// not queue again only to report that.
func (jr *jobRunner) finishedMeanwhile(ctx context.Context, r model.Receipt) bool {
	if !jr.slotsFull() {
		return false
	}
	has, err := jr.cfg.Store.Inbox.Has(ctx, r)
	return has && err == nil // after an error, process checks again and returns it
}

// acquireSlot waits for a free slot, as long as the relay keeps polling the job.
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

// claim keeps other nodes from running the job until release is called. If the database is unreachable for too long, another node may
// take the claim over, and onLost is called.
func (jr *jobRunner) claim(ctx context.Context, j *job, r model.Receipt, onLost context.CancelCauseFunc) (release func(), err error) {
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
		if j.err != nil && classify(j.err) == model.VerdictRejected && j.waiters.Load() == 0 {
			return // keep the claim, so that the relay gets the error before another node starts the job again
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, _ = jr.cfg.Store.Inbox.Claim(ctx, r, holder, 0) // releases the claim; after an error it expires
	}, nil
}

// process prepares the event and writes its effect, unless the inbox has its receipt.
func (jr *jobRunner) process(ctx context.Context, j *job, r model.Receipt, e *model.Event, handler Handler, handled bool) (ran bool, err error) {
	if !handled {
		if handled, err = jr.cfg.Store.Inbox.Has(ctx, r); err != nil {
			return false, err
		}
	}
	if !handled && jr.middleware != nil {
		return jr.runWithMiddleware(ctx, j, r, e, handler)
	}
	return jr.attempt(ctx, j, r, e, handler, handled)
}

// attempt runs the preparation and the effect once. A middleware may call it several times.
func (jr *jobRunner) attempt(ctx context.Context, j *job, r model.Receipt, e *model.Event, handler Handler, handled bool) (ran bool, err error) {
	if !handled && handler.Prepare != nil {
		if err := jr.prepare(ctx, j, e, handler); err != nil {
			return false, err
		}
	}
	// A successful preparation counts even if it was late. If the store is briefly unavailable, retry only the write, so that long
	// work is not repeated.
	for until := time.Now().Add(jr.prepareTimeout); ; {
		var handlerErr error
		ran, err = jr.writeEffect(ctx, r, func(ctx context.Context) error {
			if handlerErr = errReceiptLost; !handled {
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

// writeEffect commits an effect with its receipt. It has its own timeout, and is not canceled with the job.
func (jr *jobRunner) writeEffect(ctx context.Context, r model.Receipt, run func(context.Context) error) (bool, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jr.cfg.Settings.Timeout)
	defer cancel()
	return jr.writer.runOnce(ctx, r, run)
}

// prepare runs the preparation with its timeout.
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
		return fmt.Errorf("prepare: %s: %s", jr.timeoutText(), err.Error()) // not wrapped, so that it counts as an attempt whatever its code
	case err != nil:
		return fmt.Errorf("prepare: %w", err)
	case errors.Is(limited.Err(), context.DeadlineExceeded):
		jr.cfg.Log.WarnContext(ctx, "the preparation of an event has ended well after its time limit",
			append(logAttrs(jr.subscriber.Name, e), "took", time.Since(began), "hint", "it "+jr.timeoutText())...)
	}
	return nil
}

// errReceiptLost is the error of an event whose receipt has disappeared since it was checked, as after a restore.
var errReceiptLost = status.New(status.Unavailable, "", "the event was handled, and its receipt is gone")
