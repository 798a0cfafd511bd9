package events

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/status"
	"holon/transport/wake"
)

// An event with a preparation is handled by a job, which does not depend on the hand-over that began it. A hand-over waits for the job
// as long as it may, and then answers that the job is at work. The next hand-over of the event waits for the same job. So a job may take
// longer than a call between nodes, outlives its publisher's node, and never runs beside itself.

// JobInbox is an Inbox that helps to run a job only once.
type JobInbox interface {
	// Has reports whether a receipt is there.
	Has(ctx context.Context, r Receipt) (bool, error)
	// Shared reports whether other nodes have the inbox too. If not, Claim must not be called.
	Shared() bool
	// Claim reserves the job of a receipt for a holder, for some time from now on, and reports false while another holder has it.
	// No time gives it back.
	Claim(ctx context.Context, r Receipt, holder string, during time.Duration) (bool, error)
}

const (
	// A job is claimed for claimFor, again after each claimEvery. So that of a node that has died begins elsewhere within claimFor.
	claimFor   = 30 * time.Second
	claimEvery = 10 * time.Second
	// answerWithin is how long a hand-over waits for a job that is declared to take long. A node that stops waits for the hand-over, and
	// so do other keys if it is a probe.
	answerWithin = 3 * time.Second
	// abandonAfter is how often a job that waits for its turn checks that it is still asked for. If not, it has gone to another instance, or was
	// dropped.
	abandonAfter = 2 * askAgain
	// keepFailure is how long the error of a job waits for a hand-over to take it to the relay.
	keepFailure = time.Minute
)

// errWorking says that the event's job is at work, here or on another node.
var errWorking = errors.New("the subscriber is still working on the event")

// errQueued is errWorking for a job that waits for its turn.
var errQueued = fmt.Errorf("%w: it waits for its turn", errWorking)

// errStopping is what becomes of a job that its node's stop has ended. It does not count as an attempt.
var errStopping = status.New(status.Unavailable, "", "the subscriber's node is stopping")

// jobs are those of one subscriber in this process.
type jobs struct {
	*handling
	// limit is how long a preparation may take.
	limit time.Duration
	// places has an element for each job at work. It is nil where the subscriber declares no limits.
	places chan struct{}
	// inbox is nil where the module's inbox is of no help.
	inbox JobInbox

	mu      sync.Mutex
	current map[Receipt]*job
}

// job is the handling of one event.
type job struct {
	// preparing is the context of the preparation while that runs.
	preparing atomic.Pointer[context.Context]
	// waiters counts the hand-overs that wait for it.
	waiters atomic.Int32
	// asked is set when a hand-over stops waiting for it, begun when it has a place.
	asked, begun atomic.Bool
	// done is closed when ran and err are set.
	done chan struct{}
	ran  bool
	err  error
}

func newJobs(h *handling) *jobs {
	js := &jobs{handling: h, limit: h.intake.params.Settings.Timeout, inbox: h.intake.inbox.jobs, current: make(map[Receipt]*job)}
	if h.subscriber.Timeout > 0 {
		js.limit = h.subscriber.Timeout
	}
	if n := concurrencyOf(h.subscriber); n > 0 {
		js.places = make(chan struct{}, n)
	}
	return js
}

// await waits for the event's job, and begins it unless it is there. ctx is the hand-over's.
func (js *jobs) await(ctx context.Context, r Receipt, e *Event, handler Handler, when urgency) (ran bool, err error) {
	js.mu.Lock()
	j := js.current[r]
	if j == nil && when == atOnce && js.full() {
		js.mu.Unlock()
		return false, errQueued
	}
	if j == nil {
		j = &job{done: make(chan struct{})}
		js.current[r] = j
		detached := context.WithoutCancel(ctx)
		js.intake.working.Go(func() { js.run(detached, j, r, e, handler) })
	}
	j.waiters.Add(1)
	js.mu.Unlock()
	defer j.waiters.Add(-1)
	defer j.asked.Store(true)
	if deadline, ok := ctx.Deadline(); ok { // the answer needs time to get there
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-min(time.Second, time.Until(deadline)/4)))
		defer cancel()
	}
	if js.places != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, answerWithin)
		defer cancel()
	}
	select {
	case <-j.done:
		js.remove(r, j)
		return j.ran, j.err
	case <-ctx.Done():
	}
	if p := j.preparing.Load(); p != nil && errors.Is((*p).Err(), context.DeadlineExceeded) {
		return false, fmt.Errorf("prepare: ignores its context, and %s", js.tooLong())
	}
	if err := js.intake.applier.overruns.stuckOn(r); err != nil {
		return false, err
	}
	if js.places != nil && !j.begun.Load() {
		return false, errQueued
	}
	return false, errWorking
}

func (js *jobs) tooLong() string {
	if js.subscriber.Timeout > 0 {
		return fmt.Sprintf("takes longer than the subscriber's Timeout of %s", js.limit)
	}
	return fmt.Sprintf("takes longer than delivery.timeout (%s): declare a Timeout for the subscriber", js.limit)
}

func (js *jobs) remove(r Receipt, j *job) {
	js.mu.Lock()
	defer js.mu.Unlock()
	if js.current[r] == j {
		delete(js.current, r)
	}
}

// run is the job's goroutine.
func (js *jobs) run(ctx context.Context, j *job, r Receipt, e *Event, handler Handler) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(js.intake.stopped, func() { cancel(errStopping) })()
	defer func() {
		if p := recover(); p != nil {
			j.err = status.Wrap(fmt.Errorf("panic: %v\n%s", p, debug.Stack()))
		}
		if j.err != nil && !errors.Is(j.err, errWorking) && j.waiters.Load() == 0 {
			time.AfterFunc(keepFailure, func() { js.remove(r, j) })
		} else {
			js.remove(r, j)
		}
		close(j.done)
	}()
	handled := js.endedMeanwhile(ctx, r)
	if js.places != nil && !handled {
		if j.err = js.takePlace(ctx, j); j.err != nil {
			return
		}
		defer func() { <-js.places }()
		if js.inbox != nil && js.inbox.Shared() {
			var release func()
			if release, j.err = js.claim(ctx, j, r, cancel); j.err != nil {
				return
			}
			defer release()
		}
	}
	j.ran, j.err = js.work(ctx, j, r, e, handler, handled)
}

// full reports whether a new job would have to wait for its turn.
func (js *jobs) full() bool { return js.places != nil && len(js.places) == cap(js.places) }

// endedMeanwhile looks for the receipt of a job that would have to wait. One that ended between two hand-overs must not queue again to say so.
func (js *jobs) endedMeanwhile(ctx context.Context, r Receipt) bool {
	if js.inbox == nil || !js.full() {
		return false
	}
	has, err := js.inbox.Has(ctx, r)
	return has && err == nil // work asks again, and reports the error
}

// takePlace waits for the job's turn, as long as hand-overs ask for the job.
func (js *jobs) takePlace(ctx context.Context, j *job) error {
	waiting, abandon := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer abandon()
	watcher.Go(func() { // beside the send, which would go to the end of the queue each time that it began again
		for tick := time.Tick(abandonAfter); ; {
			select {
			case <-waiting.Done():
				return
			case <-tick:
			}
			if j.waiters.Load() == 0 && !j.asked.Swap(false) {
				abandon()
			}
		}
	})
	select {
	case js.places <- struct{}{}:
		j.begun.Store(true)
		return nil
	case <-waiting.Done():
		if ctx.Err() != nil {
			return errStopping
		}
		return errQueued
	}
}

// claim keeps other nodes from the job until release is called. If another node takes it all the same, because the server could not be
// reached for too long, lost is called.
func (js *jobs) claim(ctx context.Context, j *job, r Receipt, lost context.CancelCauseFunc) (release func(), err error) {
	holder := js.intake.holder
	if mine, err := js.inbox.Claim(ctx, r, holder, claimFor); err != nil {
		return nil, err
	} else if !mine {
		return nil, errWorking
	}
	ctx = context.WithoutCancel(ctx)
	renewing, stop := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		wake.Every(renewing, claimEvery, func(ctx context.Context) {
			if mine, err := js.inbox.Claim(ctx, r, holder, claimFor); err == nil && !mine {
				lost(errWorking)
			}
		})
	})
	return func() {
		stop()
		renewer.Wait()
		if j.err != nil && judge(j.err) == refused && j.waiters.Load() == 0 {
			return // the relay should hear of the failure before another node begins again
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, _ = js.inbox.Claim(ctx, r, holder, 0) // or it runs out
	}, nil
}

// errNotPrepared is the error of an event whose receipt was there a moment ago, as before a restore.
var errNotPrepared = status.New(status.Unavailable, "", "the event was handled, and its receipt is gone")

// work prepares the event, unless it has been handled, and writes its effect.
func (js *jobs) work(ctx context.Context, j *job, r Receipt, e *Event, handler Handler, handled bool) (ran bool, err error) {
	if js.inbox != nil && !handled {
		if handled, err = js.inbox.Has(ctx, r); err != nil {
			return false, err
		}
	}
	if !handled && js.middleware != nil {
		return js.throughMiddleware(ctx, j, r, e, handler)
	}
	return js.attempt(ctx, j, r, e, handler, handled)
}

// attempt is one try at preparation and effect. A middleware may ask for several.
func (js *jobs) attempt(ctx context.Context, j *job, r Receipt, e *Event, handler Handler, handled bool) (ran bool, err error) {
	if !handled && handler.prepare != nil {
		if err := js.prepare(ctx, j, e, handler); err != nil {
			return false, err
		}
	}
	// Work that has ended well counts, however late. Long work is not done again because the store is away for a moment.
	for until := time.Now().Add(js.limit); ; {
		var own error
		ran, err = js.write(ctx, r, func(ctx context.Context) error {
			if own = errNotPrepared; !handled {
				own = handler.handle(ctx, e)
			}
			return own
		})
		if js.places == nil || !shut(err) || shut(own) || time.Now().After(until) {
			return ran, err
		}
		select {
		case <-ctx.Done():
			return false, err
		case <-time.After(time.Second):
		}
	}
}

func (js *jobs) write(ctx context.Context, r Receipt, run func(context.Context) error) (bool, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), js.intake.params.Settings.Timeout)
	defer cancel()
	return js.intake.applier.once(ctx, r, run)
}

// prepare runs the preparation within its limit.
func (js *jobs) prepare(ctx context.Context, j *job, e *Event, handler Handler) error {
	limited, cancel := context.WithTimeout(ctx, js.limit)
	defer cancel()
	j.preparing.Store(&limited)
	defer j.preparing.Store(nil)
	began := time.Now()
	err := handler.prepare(limited, e)
	switch {
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil && limited.Err() != nil:
		return fmt.Errorf("prepare: %s: %s", js.tooLong(), err.Error()) // not wrapped: it counts as an attempt, whatever its code
	case err != nil:
		return fmt.Errorf("prepare: %w", err)
	case errors.Is(limited.Err(), context.DeadlineExceeded):
		js.intake.params.Log.WarnContext(ctx, "the preparation of an event has ended well after its time limit",
			append(js.attrs(e), "took", time.Since(began), "hint", "it "+js.tooLong())...)
	}
	return nil
}
