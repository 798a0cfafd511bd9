package jobs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"github.com/google/uuid"

	"holon/transport/events/internal/model"
	"holon/transport/status"
	"holon/transport/wake"
)

const (
	// A job's claim lasts for shortLease, and is renewed every claimRenewInterval. If the node dies, another node can take over when the
	// lease ends. longLease applies if the subscriber declares a Timeout or a Concurrency, because more work would be lost.
	shortLease, longLease = 10 * time.Second, 30 * time.Second
	claimRenewInterval    = 2 * time.Second
	// claimTimeout limits one write of claims, so that a dead connection leaves time for another renewal.
	claimTimeout = 5 * time.Second
	// maxDeleteDelay is how long the claim of a finished job waits for a transaction that other jobs need anyway.
	maxDeleteDelay = 20 * time.Millisecond
)

// ClaimWriter writes the claims of concurrent jobs in one transaction (group commit).
type ClaimWriter struct {
	ports      *model.Ports
	goroutines *wake.InFlight
	outage     *model.OutageLogger
	// holder identifies this consumer in its claims.
	holder string
	// writing is a semaphore for one batch, so that the writes of a claim stay in order.
	writing chan struct{}

	mu   sync.Mutex
	next *claimBatch
}

// claimBatch has the claims of one transaction. awaited is notified when a job waits for it, and done is closed once err is set.
type claimBatch struct {
	claims        []*model.Claim
	awaited, done chan struct{}
	err           error
}

// NewClaimWriter returns a writer with a new holder's name. Its writes count in goroutines.
func NewClaimWriter(ports *model.Ports, log *slog.Logger, goroutines *wake.InFlight) *ClaimWriter {
	return &ClaimWriter{
		ports: ports, goroutines: goroutines, holder: uuid.NewString(), writing: make(chan struct{}, 1),
		outage: model.NewOutageLogger(log, "the claims of jobs can be written again"),
	}
}

// enqueue adds claims to the next batch, and does not wait.
func (w *ClaimWriter) enqueue(claims ...*model.Claim) *claimBatch {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.next == nil {
		w.next = &claimBatch{awaited: make(chan struct{}, 1), done: make(chan struct{})}
		w.goroutines.Begin()
		go w.flush(w.next)
	}
	w.next.claims = append(w.next.claims, claims...)
	return w.next
}

// write writes a claim in one transaction with any others, and returns it with its result. An error only postpones the job.
func (w *ClaimWriter) write(c model.Claim, others ...*model.Claim) (model.Claim, error) {
	c.Result = model.Claim{}.Result
	b := w.enqueue(append(others, &c)...)
	wake.Notify(b.awaited)
	<-b.done
	return c, b.err
}

// take writes the first claim of a job. It discards the failure of an earlier round.
func (w *ClaimWriter) take(c model.Claim, round string) (model.Claim, error) {
	c, err := w.write(c)
	if f, _ := model.StoredFailureOf(&c); err == nil && f.IsFetched && f.Round != round {
		return w.write(c, &model.Claim{Receipt: c.Receipt, Delete: true})
	}
	return c, err
}

func (w *ClaimWriter) flush(b *claimBatch) {
	defer w.goroutines.End()
	defer close(b.done)
	select {
	case <-b.awaited:
	case <-time.After(maxDeleteDelay):
	}
	w.writing <- struct{}{}
	defer func() { <-w.writing }()
	w.mu.Lock()
	for before := 0; len(b.claims) != before; { // jobs start in bursts, so yield as long as more arrive
		before = len(b.claims)
		w.mu.Unlock()
		runtime.Gosched()
		w.mu.Lock()
	}
	w.next = nil
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), claimTimeout) // a batch belongs to no single job or trace
	defer cancel()
	b.err = w.store(ctx, b.claims)
	w.outage.RecordResult(context.Background(), "could not write the claims of jobs: new jobs wait, and another replica may repeat running ones", b.err)
	if b.err != nil && !model.IsUnavailable(b.err) {
		b.err = status.New(status.Unavailable, "", "could not record the start of the job").WithCause(b.err)
	}
}

// store writes claims. A program's own store may know only leases, and takes them one by one.
func (w *ClaimWriter) store(ctx context.Context, claims []*model.Claim) (err error) {
	if w.ports.Jobs != nil {
		return w.ports.Jobs.WriteClaims(ctx, w.holder, claims)
	}
	for _, c := range claims {
		var claimErr, readErr error
		if c.Result.Held, c.Result.Running = true, true; w.ports.Shared {
			c.Result.Held, claimErr = w.ports.Inbox.Claim(ctx, c.Receipt, w.holder, c.Lease)
		}
		c.Result.Handled, readErr = w.ports.Inbox.Has(ctx, c.Receipt)
		err = cmp.Or(err, claimErr, readErr)
	}
	return err
}

// keepRenewing renews a claim until stop is called. It cancels the job if another node has taken the claim over, or if an operator has
// stored a failure in it. All jobs renew at the same moments, and so share one transaction.
func (w *ClaimWriter) keepRenewing(c model.Claim, cancelJob context.CancelCauseFunc) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	untilRenewal := func() time.Duration {
		return time.Until(time.Now().Truncate(claimRenewInterval).Add(claimRenewInterval))
	}
	done := make(chan struct{})
	first := time.AfterFunc(untilRenewal(), func() { // most jobs end sooner, and need no goroutine
		defer close(done)
		for ; ctx.Err() == nil; _ = wake.Sleep(ctx, untilRenewal()) {
			if renewed, err := w.write(c); err == nil && refusalOfClaim(renewed) != nil {
				cancelJob(refusalOfClaim(renewed))
			}
		}
	})
	return func() {
		if cancel(); !first.Stop() {
			<-done
		}
	}
}

// release ends the claim of a job that has returned err, and returns the job's final result.
//
// A failure stays in the claim until a delivery has fetched it. The relay may by now be polling another node, which would otherwise start
// the job again without counting the attempt. A fetched failure still answers its own round, in case that is sent again.
func (w *ClaimWriter) release(j *job, err error) error {
	c, deletion := model.Claim{Receipt: j.Receipt}, &model.Claim{Receipt: j.Receipt, Delete: true}
	if err == nil || j.overran.Load() {
		w.enqueue(deletion)
		return err
	}
	if f := FailureFor(err); !errors.Is(err, ErrRunning) && f.Verdict != model.VerdictNeedsUpgrade &&
		(f.Verdict != model.VerdictPostponed || f.Pause > 0) {
		c.Failure = model.StoredFailure{Failure: f}.Encode()
	}
	c, writeErr := w.write(c) // after an error, the claim expires
	if j.failureIsStored = writeErr == nil && c.Result.Failure != ""; j.failureIsStored && c.Result.Failure != c.Failure {
		err = refusalOfClaim(c) // an operator has canceled the job since the last renewal
	}
	switch isAwaited := j.waiters.Load() > 0; { // if these writes fail, the failure counts twice
	case j.failureIsStored && !isAwaited:
		return ErrRunning // a delivery that arrives just now must fetch the failure from the claim, or the next attempt would get it too
	case writeErr != nil || !isAwaited:
	case j.failureIsStored && j.Round != "":
		c.Failure = model.StoredFailure{Failure: FailureFor(err), IsFetched: true, Round: j.Round}.Encode()
		_, _ = w.write(c, deletion)
	default:
		_, _ = w.write(*deletion)
		j.failureIsStored = false
	}
	return err
}

// refusalOfClaim returns why the job of a written claim must not run here, or nil.
func refusalOfClaim(c model.Claim) error {
	if !c.Result.Held {
		return ErrRunning
	}
	if f, ok := model.StoredFailureOf(&c); ok {
		return f.Err()
	}
	return nil
}
