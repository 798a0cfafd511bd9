package steps

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"holon/modules/runtime/work/flow"
	"holon/transport/contract"
)

// Call runs step with args, unless its outcome is recorded, and returns that outcome. The name must be unique in the run. If a later call of
// the flow's function passes other args, the run is parked.
//
// A step runs outside a transaction, at least once. Each attempt gets the same idempotency key, which no other step has. If an earlier attempt
// has had its effect, the next must succeed without another. events.AttemptOf tells a step which attempt it is.
//
// Call returns a refusal at once: a *status.Error with the code Malformed, Invalid, NotFound, Conflict, PreconditionFailed or TooLarge. After
// any other error the step is tried again, as a job is, and Call returns the error of the last attempt. [Undo] and [Final] change that. The
// error is a recorded copy, so examine it with errors.Is and errors.As.
func Call[A, R any](r *Run, name string, step func(context.Context, contract.Once, A) (R, error), args A, options ...Option) (R, error) {
	bound := func(ctx context.Context, once contract.Once) (R, error) { return step(ctx, once, args) }
	return flow.Call((*flow.Execution)(r), name, bound, applyOptions(step, &args, options))
}

// Exec is like [Call], for a step without a result.
func Exec[A any](r *Run, name string, step func(context.Context, contract.Once, A) error, args A, options ...Option) error {
	bound := func(ctx context.Context, once contract.Once) (struct{}, error) {
		return struct{}{}, step(ctx, once, args)
	}
	_, err := flow.Call((*flow.Execution)(r), name, bound, applyOptions(step, &args, options))
	return err
}

func applyOptions(step, args any, options []Option) flow.StepOptions {
	o := flow.StepOptions{Source: step, Args: args}
	for _, option := range options {
		if option.apply != nil {
			option.apply(&o)
		}
	}
	if o.IsFinal && o.Undo != nil {
		o.Mistake = "has both Undo and Final: remove one"
	}
	return o
}

// Option changes the rules for one step. The zero value changes nothing.
type Option struct{ apply func(*flow.StepOptions) }

// Undo gives a step an undo, which gets the step's arguments. If the step's last attempt fails, its outcome is unknown, and the run is undone.
//
// When a run is undone, the undos of all steps that have begun run in reverse order. So undo must also succeed if the step had no effect,
// and must keep a late request of the step from having one.
func Undo[A any](undo func(context.Context, contract.Once, A) error) Option {
	return Option{func(o *flow.StepOptions) {
		args, ok := o.Args.(*A)
		if !ok || undo == nil {
			o.Mistake = fmt.Sprintf("needs an Undo function that takes a %v, as the step does", reflect.TypeOf(o.Args).Elem())
		}
		o.UndoSource = undo
		o.Undo = func(ctx context.Context, once contract.Once) error { return undo(ctx, once, *args) }
	}}
}

// Final marks a step that cannot be undone. No deadline or cancellation interrupts it, and the run is parked if its last attempt fails. Once
// the step is done, the run is never undone: no later step may have an undo, and an error of the function parks the run.
func Final() Option { return Option{func(o *flow.StepOptions) { o.IsFinal = true }} }

// ReturnError lets a step with [Undo] or [Final] return the error of its last attempt, as other steps do. The step may have had its effect.
func ReturnError() Option { return Option{func(o *flow.StepOptions) { o.ReturnsError = true }} }

// Retry replaces [Flow.Retry] for a step, but not for its undo. Without pauses, the step has one attempt.
func Retry(pauses ...time.Duration) Option {
	return Option{func(o *flow.StepOptions) {
		o.Retry = append([]time.Duration{}, pauses...)
		if slices.ContainsFunc(pauses, func(pause time.Duration) bool { return pause < time.Millisecond }) {
			o.Mistake = fmt.Sprintf("has the Retry %v: list the pauses between its attempts, such as time.Minute", pauses)
		}
	}}
}

// Timeout replaces [Flow.Timeout] for a step and its undo.
func Timeout(limit time.Duration) Option {
	return Option{func(o *flow.StepOptions) {
		o.Timeout = limit
		if limit < time.Millisecond {
			o.Mistake = fmt.Sprintf("has the Timeout %s: give it a unit, as in 5 * time.Minute", limit)
		}
	}}
}

// Func is the function of [Run.Undo].
type Func = func(ctx context.Context, once contract.Once) error
