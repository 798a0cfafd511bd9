// Package steps runs work across modules that either finishes or is undone, such as a checkout. It is for module authors, and
// docs/flows.md is the guide.
//
// A [Flow] is one Go function, which modules.Flow adds to a module. holon records the result of each step in the module's database. It calls
// the function again from the top after each wait or crash, and in a test also before each step. Each finished step then returns its
// recorded result. So the function must do the same for the same results: it may read a database or another module only inside a step, and
// the clock only with [Run.Now].
//
// [Call] and [Exec] take steps. [Run.Sleep], [Await] and [AwaitFirst] wait.
package steps

import (
	"context"
	"time"

	"holon/modules/runtime/work/flow"
)

// Flow declares a kind of work, whose runs have an input of type In. In and the results of steps follow the rules for the types of events.
type Flow[In any] struct {
	// Name has the form "<module>.<purpose>" in snake_case. The module gets a topic and a subscriber of that name.
	Name string
	// Key identifies a run, as an order's ID does. It returns any string but the empty one.
	Key func(In) string
	// Deadline is the time after its start at which a run is undone, unless it has reached a [Final] step. 0 means never.
	Deadline time.Duration
	// Timeout limits each attempt of a step. 0 means two thirds of the setting delivery.timeout.
	Timeout time.Duration
	// Retry lists the pauses after a step's failed attempts. An empty list means no retry, and nil the setting delivery.retry.
	Retry []time.Duration
	// Concurrency is the number of runs that a node works on at once, up to 1024. Waiting runs do not count. 0 means 64.
	Concurrency int
	// Keep is the time after its end at which a run is deleted. Its key can then start a new run. 0 means seven days.
	Keep time.Duration
	// Version is a number that you raise when you change the steps; see [Run.Version]. A release with a lower one leaves alone the runs that
	// this version has started.
	Version int
}

// Store holds a module's runs. Any constructor of a module with a flow can take a *Store.
type Store flow.Store

// Start begins a run if, and only if, the transaction of ctx commits. It fails outside a transaction. The steps get the context values of
// ctx, but not its user. The run has the Deadline of f, so a copy of the declared flow can give it another. Its other limits are always the
// declared ones.
//
// If the key has a run with an equal input, Start changes nothing and returns false. If that run has another input, Start fails with
// status.Conflict and the reason "run_key_reused". So create a new ID or read the time in a step, and not for the input.
func (f Flow[In]) Start(ctx context.Context, s *Store, input In) (started bool, err error) {
	return (*flow.Store)(s).Start(ctx, f.Name, f.Key(input), input, f.Deadline, false)
}

// Restart is like [Flow.Start], but also replaces a run that is [Undone]. The new run may have another input. It has other
// idempotency keys, and none of the old one's steps and events.
func (f Flow[In]) Restart(ctx context.Context, s *Store, input In) (started bool, err error) {
	return (*flow.Store)(s).Start(ctx, f.Name, f.Key(input), input, f.Deadline, true)
}

// Wait returns nil when a run is [Done], and stores the result of its function in the variable that result points to. result may be nil.
// Call Wait outside a transaction. If ctx ends first, the run goes on.
//
// For a run that was undone because its function has returned a *status.Error, Wait returns that error. For any other run that has ended or
// is parked, it fails with status.Conflict, and the reason "run_undone", "run_dropped" or "run_parked".
func (f Flow[In]) Wait(ctx context.Context, s *Store, key string, result any) error {
	return (*flow.Store)(s).Wait(ctx, f.Name, key, result)
}

// State describes a run. Like Cancel and Resume, it joins the transaction of ctx if there is one, and fails with status.NotFound for an
// unknown key.
func (f Flow[In]) State(ctx context.Context, s *Store, key string) (State, error) {
	return (*flow.Store)(s).State(ctx, f.Name, key)
}

// Cancel has a run undone, once its current attempt has ended. If it returns nil, the run takes no further step and never becomes [Done].
//
// Otherwise it fails with status.Conflict. The reason is "too_late" if the run is done or dropped, or has passed a [Final] step. It is
// "run_undecided" while the run is in such a step, or is parked.
func (f Flow[In]) Cancel(ctx context.Context, s *Store, key string) error {
	return (*flow.Store)(s).Cancel(ctx, f.Name, key)
}

// Resume makes a run that is parked, or waits for a retry, try again now with all its retries. It fails with status.Conflict if the run has
// ended, or if a restore has parked it.
func (f Flow[In]) Resume(ctx context.Context, s *Store, key string) error {
	return (*flow.Store)(s).Resume(ctx, f.Name, key)
}

type (
	// State describes a run:
	//   - Flow, Key and Tenant identify it. Started and Deadline are its times, and Since is when it got its Status.
	//   - Reason and Error say why it is undone. Reason is "canceled", "deadline_exceeded", "step_failed", or the status.Error.Name of the
	//     function's error. Error is a text for operators.
	//   - Problem says why it is parked, or waits for another release.
	//   - Steps lists the steps that it has reached.
	State = flow.State
	// Step describes a step of a run:
	//   - Kind is "do", "undo", "sleep" or "await". Name is the name of the step, or the awaited topics.
	//   - Status is Running, Waiting, Done, Failed, Abandoned or Skipped. IsFinal is true for a step that cannot be undone.
	//   - Attempts counts the calls of its function, and Error is the last error, even if a later attempt has succeeded.
	//   - Began is when the run reached it, and Due is when its wait ends. IsPaused is true if the last error was events.RetryAfter.
	Step = flow.Step
	// Status says where a run or a step stands.
	Status = flow.Status
)

// These are the statuses. A run ends as Done, Undone or Dropped.
const (
	Running   = flow.Running   // a step runs, or is about to
	Waiting   = flow.Waiting   // for a retry, a time, an event or another release
	Undoing   = flow.Undoing   // the undos run
	Parked    = flow.Parked    // the run waits for an operator
	Done      = flow.Done      // the function has returned nil
	Undone    = flow.Undone    // all undos have run
	Dropped   = flow.Dropped   // an operator has ended the run as it was
	Failed    = flow.Failed    // the step has returned an error to the function
	Abandoned = flow.Abandoned // the run was undone while the step's outcome was unknown
	Skipped   = flow.Skipped   // an operator has forced the run on, and the code has not asked for the step
)

// Run is the argument through which a flow's function takes its steps, one after another and from its own goroutine.
//
// A step returns only a recorded outcome. When the function is to be called again, or the run must wait, is to be undone or is parked, the
// step ends the goroutine with runtime.Goexit instead, which runs the function's deferred calls. A step in such a call parks the run.
type Run flow.Execution

// Now returns the time at which the run first came to this point, in UTC. Before the first step, that is the run's start. The time stands still
// between two steps, and is the same each time the function is called. Inside a step, Now returns the present time. In tests, both move with
// Node.Advance.
func (r *Run) Now() time.Time { return (*flow.Execution)(r).Now() }

// Version returns the [Flow.Version] of the release with which the run first came to this point. Use it to keep the earlier steps for the
// runs that have taken them. From then on, a release with a lower version leaves the run alone.
func (r *Run) Version() int { return (*flow.Execution)(r).Version() }

// Sleep pauses the run until d after [Run.Now]. A run that waits holds no goroutine.
func (r *Run) Sleep(d time.Duration) { (*flow.Execution)(r).Sleep(d) }

// Undo adds an undo that belongs to no step. At the top of the function, it can undo what the transaction of [Flow.Start] has done.
func (r *Run) Undo(name string, undo Func) { (*flow.Execution)(r).Undo(name, undo) }
