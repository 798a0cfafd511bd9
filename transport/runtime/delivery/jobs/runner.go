package jobs

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
)

// maxWait is how long a delivery waits for its job before it responds "still running". It applies to subscribers with a concurrency limit.
//
// The wait is short for two reasons. It delays a stopping node. And the relay may be using this delivery to test whether the
// subscriber is available, while all other events wait.
const maxWait = 3 * time.Second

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
	// HasStopBegun is the result of [HasStopBegun].
	HasStopBegun *atomic.Bool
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
	// Owner is the ID of the tenant for whom the job runs, or "".
	Owner string
	// Round is the delivery's model.AttrRound, and NoWait its model.AttrNoWait.
	Round  string
	NoWait bool
	// HasPrepareFunc is false if the event is a job only because of middleware.
	HasPrepareFunc bool
	Work           Work
}

// Runner handles one subscriber's slow events in background goroutines, called jobs. An event becomes a job if it has a prepare
// function or middleware.
//
// A delivery waits for the job only for a limited time, and then responds that the job is still running. The relay sends the event
// again, and that delivery waits for the same job. So a job may take longer than an RPC call, survives a crash of the publishing node,
// and never runs twice at once.
type Runner struct {
	cfg        Config
	subscriber string
	lease      time.Duration
	// Slots has an element for each running job, for the metrics, and space for as many as may run. It is nil if the subscriber gets its
	// events in batches.
	Slots chan struct{}
	// topicSlots has a semaphore for each topic, if the limit applies to each. Otherwise sharedSlots limits the jobs.
	topicSlots  map[string]*slots
	sharedSlots *slots

	// mu guards byReceipt and the state of each job. So a job leaves byReceipt in the same moment in which it ends.
	mu        sync.Mutex
	byReceipt map[model.Receipt]*job
}

// NewRunner returns the runner of a subscriber's jobs.
func NewRunner(cfg Config, s contract.Subscriber) *Runner {
	r := &Runner{cfg: cfg, subscriber: s.Name, lease: shortLease, byReceipt: make(map[model.Receipt]*job)}
	if s.Timeout > 0 || s.Concurrency > 0 {
		r.lease = longLease
	}
	limits := LimitsOf(s)
	if !limits.IsBatched() {
		r.Slots = make(chan struct{}, limits.Total)
		r.sharedSlots = newSlots(limits.Total)
	}
	if limits.PerTopic > 0 {
		r.topicSlots = make(map[string]*slots)
		for _, t := range s.Topics {
			r.topicSlots[t.Info().Name] = newSlots(limits.PerTopic)
		}
	}
	return r
}

// Await waits for the job that handles an event, and first starts that job if there is none. ctx is the context of the delivery. If the job
// does not end in time, the error wraps ErrRunning.
func (r *Runner) Await(ctx context.Context, req Request) (ran bool, err error) {
	j, next := r.join(req)
	if next.kind == respond {
		return next.ran, next.err
	}
	if next.kind == start {
		r.cfg.Goroutines.Begin()
		go j.run(context.WithoutCancel(ctx))
	}
	in := input{kind: waitEnded}
	if !r.waitFor(ctx, j) {
		in.overrun = j.Work.ErrorIfOverrun()
		in.err = j.Work.ErrorIfStuck()
	}
	_, next = r.apply(j, in)
	return next.ran, next.err
}

// join passes a delivery to the event's job, or to a new one.
func (r *Runner) join(req Request) (*job, action) {
	r.mu.Lock()
	defer r.mu.Unlock()
	j := r.byReceipt[req.Receipt]
	if j == nil {
		_, tenant := tenancy.Split(req.Event.Key)
		j = &job{runner: r, Request: req, tenant: tenant.ID, slots: cmp.Or(r.topicSlots[req.Event.Topic], r.sharedSlots), done: make(chan struct{})}
	}
	in := input{kind: deliveryArrived, noWait: req.NoWait, isFull: j.slots.isFullFor(j.tenant)}
	in.facts = facts{round: req.Round, isLimited: j.slots != nil, hasPrepareFunc: req.HasPrepareFunc, nodeHasCrashed: r.cfg.NodeHasCrashed}
	var next action
	j.state, next = transition(j.state, in)
	if next.kind == start {
		r.byReceipt[req.Receipt] = j
	}
	return j, next
}

// apply passes an input to a job, and returns its new state and what to do.
func (r *Runner) apply(j *job, in input) (state, action) {
	r.mu.Lock()
	defer r.mu.Unlock()
	hadEnded := j.state.phase == ended // its successor may be in byReceipt
	var next action
	j.state, next = transition(j.state, in)
	if j.state.phase == ended && !hadEnded {
		delete(r.byReceipt, j.Receipt)
	}
	return j.state, next
}

// waitFor waits as long as a delivery may, and reports whether the job has its result.
func (r *Runner) waitFor(ctx context.Context, j *job) bool {
	wait := time.Duration(math.MaxInt64)
	if deadline, ok := ctx.Deadline(); ok { // leave time for the response to reach the relay
		wait = time.Until(deadline) - min(time.Second, time.Until(deadline)/4)
	}
	if r.Slots != nil {
		wait = min(wait, maxWait)
	}
	select {
	case <-j.done:
		return true
	case <-ctx.Done():
		return false
	case <-time.After(wait):
		return false
	}
}

// ListOrCancel answers an operator's request for the subscriber's running jobs on all nodes.
//
// A cancellation is a permanent failure in the job's claim. The job's node finds it when it renews the claim.
func (r *Runner) ListOrCancel(ctx context.Context, req model.JobRequest) ([]model.RunningJob, error) {
	if req.CancelEvent == "" {
		return r.cfg.Ports.Jobs.RunningJobs(ctx, r.subscriber)
	}
	return r.cfg.Ports.Jobs.FailJob(ctx, r.subscriber, req.CancelEvent, cancellation.Encode())
}

var cancellation = model.StoredFailure{Failure: model.Failure{Verdict: model.VerdictPermanent, Reason: "an operator has canceled the job"}}
