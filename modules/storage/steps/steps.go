// Package steps runs work across modules that either finishes or is undone, such as a checkout. It is for module authors, and
// docs/flows.md is the guide.
//
// A [Flow] is one Go function, which modules.Flow adds to a module. holon records the result of each step in the module's database. After each
// step, wait or crash it calls the function again from the top, and each finished step returns its recorded result. So the function must do
// the same for the same results: it may read the clock, a database or another module only inside a step.
package steps

import (
	"context"
	"time"

	"holon/modules/internal/flow"
	"holon/transport/contract"
)

// Flow declares a kind of work, whose runs have an input of type In. In and the results of steps follow the rules for the types of events.
type Flow[In any] struct {
	// Name has the form "<module>.<purpose>" in snake_case. The module gets a topic and a subscriber of that name.
	Name string
	// Key identifies a run, as an order's ID does. It returns one line of up to 255 bytes.
	Key func(In) string
	// Deadline is the time after its start at which a run is undone, unless it has reached a step without an undo. 0 means never.
	Deadline time.Duration
	// Timeout limits each attempt of a step. 0 means two thirds of the setting delivery.timeout.
	Timeout time.Duration
	// Retry lists the pauses after a step's failed attempts. An empty list means no retry, and nil the setting delivery.retry.
	Retry []time.Duration
	// Concurrency is the number of runs that a node works on at once, up to 1024. Waiting runs do not count. 0 means 64.
	Concurrency int
	// Keep is the time after its end at which a run is deleted. Its key can then start a new run. 0 means seven days.
	Keep time.Duration
}

// Store holds a module's runs. Any constructor of a module with a flow can take a *Store.
type Store flow.Store

// Start begins a run if, and only if, the transaction of ctx commits. It fails outside a transaction. If the input's key has a run already,
// Start changes nothing and returns false. The steps get the context values of ctx, but not its user. The run has the Deadline of f, so a
// copy of the declared flow can give it another. Its other limits are always the declared ones.
func (f Flow[In]) Start(ctx context.Context, s *Store, input In) (started bool, err error) {
	return (*flow.Store)(s).Start(ctx, f.Name, f.Key(input), input, f.Deadline)
}

// State describes a run. Like Cancel and Resume, it joins the transaction of ctx if there is one, and fails with status.NotFound for an
// unknown key.
func (f Flow[In]) State(ctx context.Context, s *Store, key string) (State, error) {
	return (*flow.Store)(s).State(ctx, f.Name, key)
}

// Cancel has a run undone, once its current attempt has ended. If it returns nil, the run takes no further step and never becomes [Done].
//
// Otherwise it fails with status.Conflict. The reason is "too_late" if the run is done or dropped, or has done a step without an undo. It is
// "run_undecided" while the run is in such a step, or is parked.
func (f Flow[In]) Cancel(ctx context.Context, s *Store, key string) error {
	return (*flow.Store)(s).Cancel(ctx, f.Name, key, flow.ByCode)
}

// Resume makes a run that is parked, or waits for a retry, try again now with all its retries. It fails with status.Conflict if the run has
// ended, or if a restore has parked it.
func (f Flow[In]) Resume(ctx context.Context, s *Store, key string) error {
	return (*flow.Store)(s).Resume(ctx, f.Name, key, flow.ByCode)
}

type (
	// State describes a run:
	//   - Flow and Key identify it. Started and Deadline are its times, and Since is when it got its Status.
	//   - Reason and Error say why it is undone. Reason is "canceled", "deadline_exceeded", "step_failed", or the status.Error.Name of the
	//     function's error. Error is a text for operators.
	//   - Problem says why it is parked.
	//   - Steps lists the steps that it has reached.
	State = flow.State
	// Step describes a step of a run:
	//   - Kind is "do", "undo", "sleep" or "await". Name is the name of the step, or the awaited topic.
	//   - Status is Running, Waiting, Done, Failed or Abandoned. IsFinal is true for a step with a nil undo.
	//   - Attempts counts the calls of its function, and Error is the last error, even if a later attempt has succeeded.
	//   - Began is when the run reached it, and Due is when its wait ends.
	Step = flow.Step
	// Status says where a run or a step stands.
	Status = flow.Status
)

// These are the statuses. A run ends as Done, Undone or Dropped.
const (
	Running   = flow.Running   // a step runs, or is about to
	Waiting   = flow.Waiting   // for a retry, a time or an event
	Undoing   = flow.Undoing   // the undos run
	Parked    = flow.Parked    // the run waits for an operator
	Done      = flow.Done      // the function has returned nil
	Undone    = flow.Undone    // all undos have run
	Dropped   = flow.Dropped   // an operator has ended the run as it was
	Failed    = flow.Failed    // the step has returned an error to the function
	Abandoned = flow.Abandoned // the run was undone while the step's outcome was unknown
)

// Run is the argument through which a flow's function takes its steps, one after another and from its own goroutine.
//
// A step returns only a recorded outcome. When it has had to run, or the run must wait, is to be undone or is parked, it ends the goroutine
// with runtime.Goexit instead, which runs the function's deferred calls. A step in such a call parks the run.
type Run flow.Execution

// Func is the function of a step or of an undo. It runs outside a transaction, at least once. Each attempt gets the same idempotency key,
// which no other step has. If an earlier attempt has had its effect, the next must succeed without another.
type Func = func(ctx context.Context, once contract.Once) error

// NothingToUndo is the undo of a step that may stay done, such as a query.
func NothingToUndo(context.Context, contract.Once) error { return nil }

// Do runs a step, unless its outcome is recorded. The name must be unique in the run.
//
// Do returns an error only if the step has returned a *status.Error with the code Malformed, Invalid, NotFound, Conflict, PreconditionFailed
// or TooLarge. After any other error the step is tried again, as a job is. If its last attempt fails too, the run is undone.
//
// When a run is undone, the undos of all steps that have begun run in reverse order. So undo must also succeed if the step had no effect,
// and must keep a late request of the step from having one.
//
// A nil undo means that the step cannot be undone. No deadline or cancellation interrupts such a step, and the run is parked if the outcome
// stays unknown. Once the step is done, the run is never undone: all later steps need a nil undo, and a failure parks the run.
func (r *Run) Do(name string, step, undo Func) error {
	_, err := Do(r, name, func(ctx context.Context, once contract.Once) (struct{}, error) { return struct{}{}, step(ctx, once) }, undo)
	return err
}

// Do is like [Run.Do], for a step with a result.
func Do[T any](r *Run, name string, step func(context.Context, contract.Once) (T, error), undo Func) (T, error) {
	return flow.Do((*flow.Execution)(r), name, step, undo)
}

// Undo adds an undo that belongs to no step. At the top of the function, it can undo what the transaction of [Flow.Start] has done.
func (r *Run) Undo(name string, undo Func) { (*flow.Execution)(r).Undo(name, undo) }

// Sleep pauses the run for d. A run that waits holds no goroutine.
func (r *Run) Sleep(d time.Duration) { (*flow.Execution)(r).Sleep(d) }

// Await returns the run's next event of a topic, which needs a modules.Signal. The event may have come earlier, even before the start. If none
// comes within timeout, Await returns [ErrTimeout]. A timeout of 0 leaves only the flow's Deadline.
func Await[E any](r *Run, topic contract.Topic[E], timeout time.Duration) (event E, err error) {
	err = (*flow.Execution)(r).Await(topic.Name, timeout, &event)
	return event, err
}

// ErrTimeout is the error of [Await]. Test for it with errors.Is.
var ErrTimeout error = flow.ErrTimeout
