package flow

import (
	"context"
	"errors"
	"slices"
)

// saveDespiteSignals calls save, and again if that has failed only because events have arrived for the run. So they cause no replay.
func (j *job) saveDespiteSignals(ctx context.Context, r *record, save func() error) error {
	for {
		err := save()
		if !errors.Is(err, errChanged) {
			return err
		}
		stored := j.readAgain(ctx, r)
		if stored == nil || !stored.hasOnlyGainedEvents(r) {
			return err
		}
		r.adoptEvents(stored)
	}
}

// readAgain returns the stored form of a run, with its pages. It returns nil if the job must start over, which then meets the reason.
func (j *job) readAgain(ctx context.Context, r *record) *record {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), j.store.p.Delivery.Timeout)
	defer cancel()
	stored, restoredAt, err := j.store.table.get(ctx, r.flow, r.key)
	if err != nil || restoredAt < 0 || j.store.table.pages.load(ctx, stored) != nil {
		return nil
	}
	j.renameTopics(stored)
	return stored
}

// hasOnlyGainedEvents reports whether only signals have changed a stored run since a job has read or saved own. Each write adds one to the
// version, and only a signal also adds an event.
func (r *record) hasOnlyGainedEvents(own *record) bool {
	if r.Seed != own.Seed || r.IsForced || r.MaySkipUndos { // a job that takes a run over rearranges its pages
		return false
	}
	writes := int(r.version - own.version)
	return writes > 0 && writes == len(r.events.waiting)-own.events.countStored()
}

// adoptEvents lets a record replace a stored one that has only gained events. A signal may have cut a page too.
func (r *record) adoptEvents(stored *record) {
	stored.events.repeatRemovals(r.events)
	r.events = stored.events
	r.version = stored.version
	r.Paged = stored.Paged
	r.pagedSteps = stored.pagedSteps
	r.noteWriter(stored.Latest)
}

// wasCanceledDuringStep reports whether a run that the job has read again was canceled during the job's last attempt.
func (j *job) wasCanceledDuringStep(r *record) bool {
	if r.Reason == "" || j.unsaved == nil {
		return false
	}
	return j.unsaved.Kind == kindDo && isAtAttempt(r, j.unsavedSeed, j.unsaved)
}

// undoWithoutReplay undoes a run for which wasCanceledDuringStep is true, with the undos that the function has added up to that step.
func (j *job) undoWithoutReplay(ctx context.Context, r *record) halt {
	e := j.newExecution(ctx, r)
	e.isFunctionOver = true
	e.reached = len(r.Steps)
	e.undos = slices.DeleteFunc(slices.Clone(j.attempting.undos), func(u undo) bool { return u.position > e.reached })
	runUntilExit(e.undoAll)
	return *e.halted
}
