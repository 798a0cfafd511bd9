package continuous

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"holon/cmd/internal/backup/continuous/archive"
)

// retentionWorker deletes expired and unfinished generations from the backup storage. A generation is a full copy plus later changes.
type retentionWorker struct{ shared *writerDependencies }

// run deletes the backup generations that are older than the setting backup.keep. It does so periodically, and whenever a new full
// copy becomes restorable.
func (r *retentionWorker) run(ctx context.Context) {
	var lastPublished []archive.ID
	for due := time.Now(); ; {
		changed, published := r.shared.changed.Next(), r.shared.states.publishedGenerationIDs()
		if slices.Sort(published); (!slices.Equal(lastPublished, published) || time.Now().After(due)) && !r.shared.Replaced() {
			cutoff := time.Now().Add(-r.shared.Retention)
			if r.shared.ClockJumped() {
				cutoff = time.Time{}
			}
			err := r.deleteExpiredGenerations(ctx, cutoff)
			if ctx.Err() != nil {
				return
			}
			if lastPublished, due = published, time.Now().Add(r.shared.limits.retentionInterval); err != nil {
				due = time.Now().Add(r.shared.limits.checkInterval)
			}
			r.shared.failures.recordResult(taskRetention, err)
		}
		if !r.shared.waitForChange(ctx, changed) {
			return
		}
	}
}

// deleteExpiredGenerations deletes the backup generations that are not needed to restore any moment since the cutoff. It also marks
// the generations that were written while the node's clock was ahead.
func (r *retentionWorker) deleteExpiredGenerations(ctx context.Context, cutoff time.Time) error {
	published := r.shared.states.publishedGenerationIDs()
	if len(published) == 0 {
		return nil
	}
	listing, err := archive.ScanGenerations(ctx, r.shared.Target)
	if err != nil {
		return err
	}
	for _, g := range listing.Generations {
		if !slices.Contains(published, g.ID) {
			continue
		}
		if err := archive.RecordClockCorrections(ctx, listing.Generations, g); err != nil {
			return err
		}
		for _, id := range g.Follows { // finish deletions that a crash has interrupted
			if dir := r.shared.Target.Sub(string(id)); slices.Contains(listing.Unfinished, dir.String()) {
				if err := dir.DeleteAll(ctx); err != nil {
					return err
				}
			}
		}
		expired, err := archive.ExpiredGenerations(ctx, listing.Generations, g, cutoff)
		if err != nil {
			return err
		}
		for _, old := range expired {
			if err := r.deleteGeneration(ctx, old.ID); err != nil {
				return err
			}
		}
	}
	return nil
}

// deleteGeneration deletes generation.json first, and then the other files, so that no restore chooses a partly deleted generation.
func (r *retentionWorker) deleteGeneration(ctx context.Context, id archive.ID) error {
	dir := r.shared.Target.Sub(string(id))
	if err := dir.Delete(ctx, archive.GenerationFile); err != nil {
		return err
	}
	if err := dir.DeleteAll(ctx); err != nil {
		return err
	}
	r.shared.Log.Info("deleted a generation of the continuous backup that is older than backup.keep", "generation", string(id))
	return nil
}

// deleteUnfinishedCopies deletes the generations whose full copy was never finished, and returns their IDs. A failed deletion is reported
// but not returned, so that it does not block the next full copy.
func (r *retentionWorker) deleteUnfinishedCopies(ctx context.Context) (deleted []archive.ID, _ error) {
	var ids []archive.ID
	for _, state := range r.shared.states.snapshot() {
		ids = append(ids, state.Unfinished...)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		_, err := archive.Read(ctx, r.shared.Target, id)
		if _, unreadable := errors.AsType[*archive.UnreadableGenerationError](err); unreadable || err == nil {
			continue
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if err := r.shared.Target.Sub(string(id)).DeleteAll(ctx); err == nil {
			deleted = append(deleted, id)
		} else if ctx.Err() == nil {
			r.shared.failures.recordResult(taskRetention, err)
		}
	}
	return deleted, nil
}
