package events

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"holon/transport/status"
)

// errAlone tells an effect that the batch it was in is undone, and that it is to be tried by itself.
var errAlone = errors.New("undone with its neighbours")

// errContended ends a batch that the server has rolled back again and again. A long transaction loses to short ones that change the
// same rows, however often it is tried. So the effects of the batch wait again, for smaller batches.
var errContended = errors.New("the batch conflicts with other transactions")

// applier has the effects of events that are handled at the same time written together. A turn with the store and a way
// back from it for each would cost more than most effects do. Handlers may run again by nature, so a batch in which one
// fails is undone and each is tried alone.
type applier struct {
	inbox    Inbox
	overruns overruns

	mu      sync.Mutex
	waiting []*turn
	// writing is how many batches are under way.
	writing int
	pace    pace
}

// turn is an effect that waits for its outcome, or for the word to write what waits.
type turn struct {
	effect Effect
	// failed is what the handler itself returned, and overran says that it passed its time limit.
	failed  error
	overran bool
	// runs is how often the handler has run in its batch, and took how long the last time.
	runs int
	took time.Duration
	// divisible is set while the turn is in a batch that could be smaller.
	divisible bool
	lead      chan struct{}
	done      chan error
}

// once runs an effect unless it has happened before, and reports whether it ran.
func (a *applier) once(ctx context.Context, r Receipt, handle func(context.Context) error) (bool, error) {
	t := &turn{lead: make(chan struct{}, 1), done: make(chan error, 1)}
	t.effect = Effect{Receipt: r, Context: ctx, Run: func(ctx context.Context) error {
		if t.divisible && t.runs >= contendedRuns {
			return errContended
		}
		began := time.Now()
		t.overran, t.failed = a.overruns.run(ctx, r, handle)
		t.runs, t.took = t.runs+1, time.Since(began)
		return t.failed
	}}
	err := errAlone
	if _, stuck := a.overruns.any(); !stuck {
		err = a.together(ctx, t)
	} else if err := a.overruns.stuckOn(r); err != nil { // others do not queue behind it: a server has further connections
		return false, err
	}
	if errors.Is(err, errAlone) && (!t.overran || t.failed == nil) {
		err = a.alone(ctx, t)
	}
	if err != nil && t.overran {
		return false, a.overruns.refusal(cmp.Or(t.failed, err))
	}
	return t.effect.Ran, err
}

// together runs an effect with those that wait at the same time.
func (a *applier) together(ctx context.Context, t *turn) error {
	a.mu.Lock()
	a.waiting = append(a.waiting, t)
	a.pass()
	a.mu.Unlock()
	for over := ctx.Done(); ; over = nil {
		select {
		case err := <-t.done:
			return err
		case <-t.lead:
			a.write(ctx, t)
		case <-over:
			if a.leave(t) {
				return a.late(ctx)
			}
		}
	}
}

// alone runs an effect by itself.
func (a *applier) alone(ctx context.Context, t *turn) (err error) {
	begun := false
	t.effect.Ran, err = a.inbox.Once(ctx, t.effect.Receipt, func(ctx context.Context) error {
		begun = true
		return t.effect.Run(ctx)
	})
	if ctx.Err() != nil && err != nil && !begun {
		return a.late(ctx)
	}
	return err
}

// late is the error of an event that nobody has looked at in its time: it was not refused.
func (a *applier) late(ctx context.Context) error {
	if r, stuck := a.overruns.any(); stuck {
		return status.New(status.Unavailable, "", "the store waits for the handler of %s on event %s", r.Subscriber, r.Event)
	}
	return status.New(status.Unavailable, "", "the store did not come to the event in time").WithCause(ctx.Err())
}

// write writes the leader's effect with those that wait, and hands the lead to the first that has come meanwhile.
func (a *applier) write(ctx context.Context, leader *turn) {
	batch := a.gather(leader)
	n := len(batch)
	effects := make([]*Effect, n)
	for i, t := range batch {
		effects[i], t.runs, t.divisible = &t.effect, 0, n > wideBatch
	}
	err := errAlone
	defer func() { a.finish(batch, err) }()
	// The others are not bound by the patience of the one that leads.
	err = a.inbox.OnceEach(context.WithoutCancel(ctx), effects)
	if err != nil && n > 1 && !errors.Is(err, errContended) && !ofTheStore(err, batch) {
		err = errAlone
	}
}

// finish gives the turns of a batch their outcome, or puts a contended batch back at the head of the queue.
func (a *applier) finish(batch []*turn, err error) {
	a.mu.Lock()
	a.writing--
	a.pace.learn(batch, time.Now())
	if errors.Is(err, errContended) {
		a.pace.limit = max(len(batch)/2, wideBatch)
		a.waiting, batch = append(batch, a.waiting...), nil
	}
	a.pass()
	a.mu.Unlock()
	for _, t := range batch {
		t.divisible = false
		t.done <- err
	}
}

// gather returns a batch. It lets those come that are on their way, as long as some do: events are handed over many at a time, and the first of
// them would have a transaction to itself. It waits for none.
func (a *applier) gather(leader *turn) []*turn {
	a.mu.Lock()
	defer a.mu.Unlock()
	for before := -1; len(a.waiting) != before && len(a.waiting) < a.pace.nextSize()-1; {
		before = len(a.waiting)
		a.mu.Unlock()
		runtime.Gosched()
		a.mu.Lock()
	}
	n := min(len(a.waiting), a.pace.nextSize()-1)
	batch := append([]*turn{leader}, a.waiting[:n]...)
	a.waiting = a.waiting[n:]
	return batch
}

// ofTheStore reports whether a batch failed because its store takes nothing just now. Then each by itself would fail as
// well, and on a full disk that is all that would ever be done. What a handler says of itself is another matter, unless it
// only passes on what the store told it, which has a meaning outside of the store alone.
func ofTheStore(err error, batch []*turn) bool {
	return shut(err) && !slices.ContainsFunc(batch, func(t *turn) bool { return shut(t.failed) })
}

// shut reports whether an error says that nothing can be written now.
func shut(err error) bool {
	c := status.CodeOf(err)
	return c == status.StorageFull || c == status.Unavailable
}

// leave takes a turn back that no batch has taken, and reports whether it did.
func (a *applier) leave(t *turn) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	at := slices.Index(a.waiting, t)
	if at < 0 {
		return false
	}
	a.waiting = slices.Delete(a.waiting, at, at+1)
	return true
}

// pass hands the lead on, as often as there is room for batches. The caller holds mu.
func (a *applier) pass() {
	for ; len(a.waiting) > 0 && a.writing < a.pace.width; a.writing++ {
		a.waiting[0].lead <- struct{}{}
		a.waiting = a.waiting[1:]
	}
	if len(a.waiting) == 0 {
		a.waiting = nil
	}
}
