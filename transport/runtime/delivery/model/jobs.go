package model

import (
	"context"
	"time"
)

// JobPort stores which jobs are running, and lets operators and tests steer them. The type jobStore of package eventlog implements it.
type JobPort interface {
	// These methods use the subscriber's database:

	// WriteClaims takes, renews and deletes claims for a holder in one transaction, and sets their results. Deletions come first.
	WriteClaims(ctx context.Context, holder string, claims []*Claim) error
	// RunningJobs lists a subscriber's running jobs on all nodes.
	RunningJobs(ctx context.Context, subscriber string) ([]RunningJob, error)
	// FailJob stores a failure in the claim of an event's running job, and returns that job if there is one.
	FailJob(ctx context.Context, subscriber, event, failure string) ([]RunningJob, error)

	// This method uses the publisher's event log:

	// ShortenWaits makes all timers and retries due earlier. It is for tests.
	ShortenWaits(ctx context.Context, by time.Duration) error
}

// Claim is a lease on running the job of one event. It keeps other nodes from running that job. If it outlives its process, it shows the
// next holder that the process has died during the job.
type Claim struct {
	Receipt
	// Tenant is the ID of the tenant whose erasure deletes the claim. It may be empty.
	Tenant string
	// Lease is how long the claim lasts from now on. Delete removes the claim instead.
	Lease  time.Duration
	Delete bool
	// Attempt is the number of the job's attempt, or 0 while the job is not running.
	Attempt int
	// Failure is kept for the next holder, unless the claim has a failure already.
	Failure string

	// Result is set by JobPort.WriteClaims.
	Result struct {
		// Held is false if another node has the claim. Handled is true if the event has a receipt.
		Held, Handled bool
		// Running is true if the job is recorded as running. A claim that is taken over needs a second write for that, so that its
		// holder can first look at Crashes and Failure.
		Running bool
		// Crashes counts how often in a row a process has died while it ran the job.
		Crashes int
		Failure string
	}
}

// RunningJob identifies a job that a subscriber is running.
type RunningJob struct {
	Event   string `cbor:"1,keyasint"`
	Replay  string `cbor:"2,keyasint,omitempty"`
	Attempt int    `cbor:"3,keyasint"`
}

// JobRequest asks a subscriber for its running jobs. Between nodes it travels in a ReconcileRequest.
type JobRequest struct {
	// CancelEvent, if set, is the id of an event. The subscriber then cancels that event's job, and lists no other.
	CancelEvent string
}

// RequestJobs sends a JobRequest to a subscriber, and returns the response.
func RequestJobs(ctx context.Context, p Publisher, subscriber string, req JobRequest) ([]RunningJob, error) {
	response, err := p.Query(ctx, subscriber, ReconcileRequest{ListJobs: true, CancelJob: req.CancelEvent})
	return response.Jobs, err
}

// JobHandlerFunc answers a JobRequest.
type JobHandlerFunc func(ctx context.Context, req JobRequest) ([]RunningJob, error)

// RouteRequests returns a handler that passes the requests of RequestJobs to forJobs, and all others to forRestores.
func RouteRequests(forJobs JobHandlerFunc, forRestores ReconcileHandlerFunc) ReconcileHandlerFunc {
	return func(ctx context.Context, req ReconcileRequest) (ReconcileResponse, error) {
		if !req.ListJobs {
			return forRestores(ctx, req)
		}
		running, err := forJobs(ctx, JobRequest{CancelEvent: req.CancelJob})
		return ReconcileResponse{Jobs: running}, err
	}
}
