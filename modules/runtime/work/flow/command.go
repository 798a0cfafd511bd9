package flow

import (
	"context"
	"strings"

	"holon/transport/status"
)

// command is a request to change a run, from the module's code or from an operator. Its methods are editFuncs.
type command struct {
	store *Store
	// Only an operator may release a run that a restore has parked. Only an operator who names a parked run may cancel it in a final
	// step, and thereby vouches that the step has had no effect.
	isByOperator, namesRun bool
	// isForced lets the code of the next job take the run over.
	isForced bool
}

// cancel has a run undone.
func (c command) cancel(_ context.Context, r *record) (bool, error) {
	final := r.finalStep()
	isVouchedFor := r.status == Parked && c.namesRun
	switch {
	case r.status == Undone, r.status == Undoing && !c.isForced:
		return false, nil
	case !r.status.isOpen():
		return false, r.errNotOpen()
	case final != nil && final.Status == Done:
		return false, status.New(status.Conflict, "too_late", "the run %q has done the step %q, which cannot be undone", r.plainKey(), final.Name)
	case r.status == Parked && !c.isByOperator:
		return false, status.New(status.Conflict, "run_undecided", "the run %q waits for an operator: try again later", r.plainKey())
	case final != nil && final.Status == Failed && !isVouchedFor:
		return false, status.New(status.Conflict, "too_late", "the run %q may have done the step %q, which cannot be undone", r.plainKey(), final.Name)
	case final != nil && !c.isByOperator:
		return false, status.New(status.Conflict, "run_undecided", "the run %q is in the step %q, which cannot be undone: try again later",
			r.plainKey(), final.Name)
	case final != nil && !isVouchedFor:
		return false, status.New(status.Conflict, "run_undecided", "the run %q is in the step %q, which cannot be undone: "+
			`stop it with "holon flows park", make sure that the step has had no effect, and then cancel the run by its key`, r.plainKey(), final.Name)
	}
	r.fail(status.New(status.Canceled, "", "the run was canceled"))
	if c.isByOperator {
		r.IsRestored = false
	}
	if c.isForced {
		r.MaySkipUndos = true
		r.AreSkippedSettled = r.AreSkippedSettled || strings.HasPrefix(r.problem, skippedPrefix)
	}
	c.reactivate(r)
	return true, nil
}

// park keeps a run from any further attempt, so that an operator can find out what its steps have done.
func (c command) park(_ context.Context, r *record) (bool, error) {
	last := r.lastStep()
	switch {
	case r.status == Parked:
		return false, nil
	case !r.status.isOpen():
		return false, r.errNotOpen()
	case last != nil && last.Status == Running: // its result would be lost
		return false, status.New(status.Conflict, "run_undecided", "the run %q is in an attempt of %q: try again in a moment", r.plainKey(), last)
	}
	r.park(c.store.p.Now(), "an operator has stopped it: resume, cancel or drop it")
	return true, nil
}

// resume makes an open run try its step again now.
func (c command) resume(_ context.Context, r *record) (bool, error) {
	switch {
	case !r.status.isOpen():
		return false, r.errNotOpen()
	case r.isParkedByRestore() && !c.isByOperator:
		return false, status.New(status.Conflict, "run_undecided", "the run %q comes from a backup, and waits for an operator", r.plainKey())
	case r.problem == restoredProblem:
		r.releaseAfterRestore(c.store.p.Now())
	case c.isForced: // the run may need new steps before it reaches those that it could undo
		r.renewDeadline(c.store.p.Now())
	}
	c.reactivate(r)
	return true, nil
}

func (c command) reactivate(r *record) {
	r.IsForced = r.IsForced || c.isForced
	r.reactivate(c.store.p.Now())
}

// drop ends an open run without any further step, even if the module no longer has its flow.
func (c command) drop(_ context.Context, r *record) (bool, error) {
	if !r.status.isOpen() {
		return false, r.errNotOpen()
	}
	keep := defaultKeep
	if f := c.store.flowOf(r); f != nil {
		keep = f.Keep
	}
	r.setStatus(Dropped, c.store.p.Now(), keep)
	return true, nil
}

// restart replaces an undone or dropped run by a new one with the same input, context values, actor and time until its deadline.
func (c command) restart(ctx context.Context, r *record) (bool, error) {
	switch r.status {
	case Undone, Dropped:
	case unstarted:
		return false, r.errNotOpen()
	default:
		return false, status.New(status.Conflict, "run_not_failed", "the run %q is %s: only an undone or dropped run can start again", r.plainKey(), r.status)
	}
	if err := c.store.table.pages.load(ctx, r); err != nil {
		return false, err
	}
	ended := *r
	r.reset()
	c.store.begin(ended.withValues(ctx), c.store.flowOf(r), r, ended.Input, ended.timeLimit())
	r.StartedBy = ended.StartedBy // which has written the input
	return true, nil
}
