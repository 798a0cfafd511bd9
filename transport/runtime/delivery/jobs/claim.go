package jobs

import (
	"context"
	"log/slog"
	"runtime"
	"sync"
	"time"
	"uuid"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

const (
	// A job's claim lasts for shortLease, and is renewed every claimRenewInterval. If the node dies, another node can take over when the
	// lease ends. longLease applies if the subscriber declares a Timeout or a Concurrency, because more work would be lost.
	shortLease         = 10 * time.Second
	longLease          = 30 * time.Second
	claimRenewInterval = 2 * time.Second
	// claimTimeout limits one write of claims, so that a dead connection leaves time for another renewal.
	claimTimeout = 5 * time.Second
	// maxDeleteDelay is how long the claim of a finished job waits for a transaction that other jobs need anyway.
	maxDeleteDelay = 20 * time.Millisecond
)

// ClaimWriter writes the claims of concurrent jobs in one transaction (group commit).
type ClaimWriter struct {
	store      model.JobPort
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
func NewClaimWriter(store model.JobPort, log *slog.Logger, goroutines *wake.InFlight) *ClaimWriter {
	return &ClaimWriter{
		store: store, goroutines: goroutines, holder: uuid.New().String(), writing: make(chan struct{}, 1),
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

// write writes claims in one transaction with those of other jobs, and returns the result of the last. An error only postpones the job.
func (w *ClaimWriter) write(claims ...*model.Claim) (claimStatus, error) {
	b := w.enqueue(claims...)
	wake.Notify(b.awaited)
	<-b.done
	return statusOf(claims[len(claims)-1]), b.err
}

// statusOf returns the result of a written claim.
func statusOf(c *model.Claim) claimStatus {
	s := claimStatus{isHeld: c.Result.Held, isHandled: c.Result.Handled, isRunning: c.Result.Running, crashes: c.Result.Crashes}
	s.failure, s.hasFailure = model.StoredFailureOf(c)
	return s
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
	b.err = w.store.WriteClaims(ctx, w.holder, b.claims)
	w.outage.RecordResult(context.Background(), "could not write the claims of jobs: new jobs wait, and another replica may repeat running ones", b.err)
	if b.err != nil && !model.IsUnavailable(b.err) {
		b.err = status.New(status.Unavailable, "", "could not record the start of the job").WithCause(b.err)
	}
}

// untilRenewal returns the time until all running jobs renew their claims.
func untilRenewal() time.Duration {
	return time.Until(time.Now().Truncate(claimRenewInterval).Add(claimRenewInterval))
}
