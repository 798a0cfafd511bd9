package jobs

import (
	"context"
	"time"

	"holon/transport/contract"
)

const (
	// defaultConcurrency is how many jobs run at once on one instance, if their subscriber declares no Concurrency.
	defaultConcurrency = 64
	// MaxConcurrency limits how many jobs a relay has in flight to one subscriber, across all instances. Each job occupies one RPC call,
	// and the limit is a quarter of the calls that a node accepts at once.
	MaxConcurrency = 1024
	// PollInterval is how often the relay polls for the result of a job. It polls by sending the event again.
	PollInterval = time.Second
)

// Limits say how many of a subscriber's jobs may run at once on one instance.
type Limits struct {
	// Total is 0 if the subscriber gets its events in batches. PerTopic is 0 unless each topic has a limit of its own.
	Total, PerTopic int
}

// LimitsOf returns the limits that follow from a subscriber's declaration.
func LimitsOf(s contract.Subscriber) Limits {
	switch {
	case s.Concurrency != 0:
		return Limits{Total: max(s.Concurrency, 0)}
	case s.Timeout > 0:
		return Limits{Total: defaultConcurrency}
	case s.HasJobs && !s.Forgets && s.Timeout == 0:
		return Limits{Total: defaultConcurrency * len(s.Topics), PerTopic: defaultConcurrency}
	default:
		return Limits{}
	}
}

// IsBatched reports whether the subscriber gets its events in batches, on one instance. Otherwise each event is a job, which the relay
// sends alone to the instance that a [Balancer] chooses.
func (l Limits) IsBatched() bool { return l.Total == 0 }

// ReservedPlaces returns how many of a subscriber's places for jobs are kept for tenants that have none. So a tenant's job starts at once,
// however long the jobs of another tenant take.
func ReservedPlaces(places int) int { return places / 8 }

type liftKey struct{}

// WithLiftableLimit returns a context for a job in which LiftTimeLimit calls lift.
func WithLiftableLimit(ctx context.Context, lift func() context.Context) context.Context {
	return context.WithValue(ctx, liftKey{}, lift)
}

// LiftTimeLimit ends the time limit of the job that ctx belongs to, and returns the job's context without that limit.
func LiftTimeLimit(ctx context.Context) context.Context {
	if lift, ok := ctx.Value(liftKey{}).(func() context.Context); ok {
		return lift()
	}
	return ctx
}
