// Package jobs runs the events that take longer than a delivery. It is holon's machinery.
package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/contract"
	"holon/transport/events/internal/model"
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

// ErrRunning means that the event's job is still running, here or on another node.
var ErrRunning = errors.New("the subscriber is still working on the event")

// errJobQueued means that the event's job has not started yet, because the subscriber is at its concurrency limit. It wraps
// ErrRunning.
var errJobQueued = fmt.Errorf("%w: the job waits for a free slot", ErrRunning)

// ErrStopping is returned for work that was refused or canceled because the consumer is stopping. It does not count as a failed
// delivery attempt.
var ErrStopping = status.New(status.Unavailable, "", "the subscriber's node is stopping")

// Runner handles one subscriber's slow events in background goroutines, called jobs. An event becomes a job if it has a prepare
// function or middleware.
//
// A delivery waits for the job only for a limited time, and then responds that the job is still running. The relay sends the event
// again, and that delivery waits for the same job. So a job may take longer than an RPC call, survives a crash of the publishing node,
// and never runs twice at once.
type Runner struct {
	cfg        Config
	subscriber contract.Subscriber
	// Slots is a semaphore that limits the running jobs. It is nil if the subscriber gets its events in batches. topicSlots has a
	// semaphore for each topic, if the limit applies to each.
	Slots      chan struct{}
	topicSlots map[string]chan struct{}

	mu        sync.Mutex
	byReceipt map[model.Receipt]*job
}

// Config is what the job runners of one module share.
type Config struct {
	Ports  *model.Ports
	Claims *ClaimWriter
	Log    *slog.Logger
	// NodeHasCrashed is true if the node's last run has ended with a panic.
	NodeHasCrashed bool
	// Goroutines counts the running jobs. Stopping returns a context that is canceled when they must give up.
	Goroutines *wake.InFlight
	Stopping   func() context.Context
}

// Work is the module's code that a job runs.
type Work interface {
	// Run makes one attempt, and commits the event's receipt with its effect. If alreadyHandled is true, it only confirms the receipt.
	Run(ctx context.Context, alreadyHandled bool) (ran bool, err error)
	// ErrorIfOverrun returns an error while the prepare function runs past its time limit. ErrorIfStuck does so for the handler.
	ErrorIfOverrun() error
	ErrorIfStuck() error
}

// Request is one delivery of a job's event.
type Request struct {
	Receipt model.Receipt
	Event   *model.Event
	// Round is the delivery's model.AttrRound, and NoWait its model.AttrNoWait.
	Round  string
	NoWait bool
	// HasPrepareFunc is false if the event is a job only because of middleware.
	HasPrepareFunc bool
	Work           Work
}

// job is the handling of one event in a background goroutine.
type job struct {
	// Request is the delivery that has started the job.
	Request
	// slots is the semaphore for which the job must wait, or nil. cancel ends the job's context.
	slots  chan struct{}
	cancel context.CancelCauseFunc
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

func NewRunner(cfg Config, s contract.Subscriber) *Runner {
	jr := &Runner{cfg: cfg, subscriber: s, byReceipt: make(map[model.Receipt]*job)}
	if n := model.ConcurrencyLimit(s); n > 0 {
		jr.Slots = make(chan struct{}, n)
	}
	if n := model.TopicConcurrencyLimit(s); n > 0 {
		jr.topicSlots = make(map[string]chan struct{})
		for _, t := range s.Topics {
			jr.topicSlots[t.Info().Name] = make(chan struct{}, n)
		}
	}
	return jr
}

// Await waits for the background job that handles an event, and first starts that job if there is none. ctx is the context of the
// delivery. With model.AttrNoWait, a new job is created only if the subscriber is below its concurrency limit. Otherwise Await returns
// errJobQueued.
func (jr *Runner) Await(ctx context.Context, req Request) (ran bool, err error) {
	r := req.Receipt
	jr.mu.Lock()
	j := jr.byReceipt[r]
	if j == nil {
		j = &job{Request: req, slots: cmp.Or(jr.topicSlots[req.Event.Topic], jr.Slots), done: make(chan struct{})}
		if req.NoWait && j.mustWait() {
			jr.mu.Unlock()
			return false, errJobQueued
		}
		jr.byReceipt[r] = j
		jr.cfg.Goroutines.Begin()
		j.waiters.Add(1) // before the job can end
		go jr.run(context.WithoutCancel(ctx), j, r)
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
	if jr.Slots != nil {
		wait = min(wait, maxJobWait)
	}
	select {
	case <-j.done:
		jr.removeJob(r, j)
		return j.ran, j.err
	case <-ctx.Done():
	case <-time.After(wait):
	}
	if err := j.Work.ErrorIfOverrun(); err != nil {
		j.overran.Store(true)
		return false, err
	}
	if err := j.Work.ErrorIfStuck(); err != nil {
		return false, err
	}
	if jr.Slots != nil && !j.started.Load() {
		return false, errJobQueued
	}
	return false, ErrRunning
}

// ListOrCancel answers an operator's request for the subscriber's running jobs on all nodes. Ports.Jobs must not be nil.
//
// A cancellation is a permanent failure in the job's claim. The job's node finds it when it renews the claim.
func (jr *Runner) ListOrCancel(ctx context.Context, req model.JobRequest) ([]model.RunningJob, error) {
	if req.CancelEvent == "" {
		return jr.cfg.Ports.Jobs.RunningJobs(ctx, jr.subscriber.Name)
	}
	return jr.cfg.Ports.Jobs.FailJob(ctx, jr.subscriber.Name, req.CancelEvent, cancellation.Encode())
}

var cancellation = model.StoredFailure{Failure: model.Failure{Verdict: model.VerdictPermanent, Reason: "an operator has canceled the job"}}

func (jr *Runner) removeJob(r model.Receipt, j *job) {
	jr.mu.Lock()
	defer jr.mu.Unlock()
	if jr.byReceipt[r] == j {
		delete(jr.byReceipt, r)
	}
}

// run handles one event in a background goroutine. If the subscriber has a concurrency limit, run first waits until the limit allows
// another job.
func (jr *Runner) run(ctx context.Context, j *job, r model.Receipt) {
	defer jr.cfg.Goroutines.End()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	j.cancel = cancel
	defer context.AfterFunc(jr.cfg.Stopping(), func() { cancel(ErrStopping) })()
	defer func() {
		if j.err != nil && !errors.Is(j.err, ErrRunning) && !j.failureIsStored && j.waiters.Load() == 0 {
			time.AfterFunc(jobErrorRetention, func() { jr.removeJob(r, j) })
		} else {
			jr.removeJob(r, j)
		}
		close(j.done)
	}()
	defer model.RecoverPanic(&j.err)
	// Duplicates are normal, because the relay polls for a job's result by sending the event again. They must not wait for free capacity.
	if needsClaim := j.HasPrepareFunc || j.slots != nil; !needsClaim || j.mustWait() {
		var handled bool
		if handled, j.err = jr.cfg.Ports.Inbox.Has(ctx, r); j.err != nil {
			return
		} else if handled || !needsClaim {
			j.ran, j.err = j.Work.Run(ctx, handled)
			return
		}
	}
	if j.slots != nil {
		if j.err = j.acquireConcurrencySlot(ctx); j.err != nil {
			return
		}
		defer func() { <-j.slots }()
	}
	if j.slots != jr.Slots { // for the metrics; it has space for the jobs of all topics
		jr.Slots <- struct{}{}
		defer func() { <-jr.Slots }()
	}
	jr.runWithClaim(ctx, j)
}

// runWithClaim claims a job, runs it unless the claim forbids that, and sets the job's results.
func (jr *Runner) runWithClaim(ctx context.Context, j *job) {
	c, endTurn := model.Claim{Receipt: j.Receipt, Lease: shortLease, Attempt: AttemptOf(ctx).Number}, func() {}
	if jr.subscriber.Timeout > 0 || jr.subscriber.Concurrency > 0 {
		c.Lease = longLease
	}
	if c, j.err = jr.cfg.Claims.take(c, j.Round); j.err != nil || !c.Result.Held && !c.Result.Handled {
		j.err = cmp.Or(j.err, ErrRunning)
		return
	}
	defer func() {
		j.err = jr.cfg.Claims.release(j, j.err)
		endTurn()
	}()
	defer model.RecoverPanic(&j.err)
	if !c.Result.Handled && c.Result.Failure == "" && (!c.Result.Running || c.Result.Crashes > 0) { // the claim was taken over
		stop := jr.cfg.Claims.keepRenewing(model.Claim{Receipt: c.Receipt, Lease: c.Lease}, j.cancel)
		endTurn, j.err = awaitTurn(ctx, c.Result.Crashes, jr.cfg.NodeHasCrashed)
		if stop(); j.err != nil {
			return
		}
		if c.Result.Crashes > 0 {
			jr.cfg.Log.WarnContext(ctx, "a job starts again, because its process has died", append(model.LogAttrs(c.Subscriber, j.Event), "crashes", c.Result.Crashes)...)
		}
		c, j.err = jr.cfg.Claims.write(c)
	}
	if j.err == nil && !c.Result.Handled {
		j.err = refusalOfClaim(c)
	}
	if j.err == nil {
		defer jr.cfg.Claims.keepRenewing(c, j.cancel)()
		j.ran, j.err = j.Work.Run(ctx, c.Result.Handled)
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
			return ErrStopping
		}
		return errJobQueued
	}
}
