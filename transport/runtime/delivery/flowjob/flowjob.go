// Package flowjob gives flows the rules of jobs, and the control over their own job that they need beyond package events. It is holon's
// machinery, which module authors do not need.
package flowjob

import (
	"context"

	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
)

// LiftTimeLimit returns a job's context without the time limit of its subscriber. The job must then limit its work itself.
func LiftTimeLimit(ctx context.Context) context.Context { return jobs.LiftTimeLimit(ctx) }

// WithAttempt returns a context for which events.AttemptOf describes the given attempt.
func WithAttempt(ctx context.Context, number int, isLast bool) context.Context {
	return jobs.WithAttempt(ctx, jobs.Attempt{Number: number, Last: isLast})
}

// IsOutage reports whether a job that returns err waits for a service, without using an attempt.
func IsOutage(err error) bool { return model.IsUnavailable(err) }

// PermanentCauseOf returns the error that was passed to events.Permanent, or nil.
func PermanentCauseOf(err error) error { return model.PermanentCauseOf(err) }

// WaitForService returns the error of a job that has met an outage. The job backs off together with the subscriber's other jobs that name the
// same service, and holds back no event of another key. A new event of its own key has it tried again at once.
func WaitForService(service, reason string) error {
	return model.NewAsideError(model.VerdictPostponed, service, reason)
}

// WaitForUpgrade is like WaitForService, for a job that needs another release. The job is offered to each other instance first.
func WaitForUpgrade(reason string) error {
	return model.NewAsideError(model.VerdictNeedsUpgrade, "another release", reason)
}
