package jobs

import (
	"context"
	"strconv"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/runtime/delivery/model"
)

// Attempt is events.Attempt, which documents the fields.
type Attempt struct {
	Number  int
	Last    bool
	Failure string
}

type attemptKey struct{}

// WithAttemptOf returns a context for the attempt that the metadata of a message describes. Most attempts are the first of several, and
// need no new context.
func WithAttemptOf(ctx context.Context, attrs message.Metadata) context.Context {
	if attrs[model.AttrFailures] == "" && attrs[model.AttrLastAttempt] == "" {
		return ctx
	}
	failures, _ := strconv.Atoi(attrs[model.AttrFailures]) // it is absent before the first failure
	return WithAttempt(ctx, Attempt{Number: max(failures, 0) + 1, Last: attrs[model.AttrLastAttempt] != ""})
}

// WithAttempt returns a context from which AttemptOf reads a.
func WithAttempt(ctx context.Context, a Attempt) context.Context {
	return context.WithValue(ctx, attemptKey{}, a)
}

// AttemptOf returns the attempt to which a handler's context belongs.
func AttemptOf(ctx context.Context) Attempt {
	a, _ := ctx.Value(attemptKey{}).(Attempt)
	a.Number = max(a.Number, 1)
	return a
}
