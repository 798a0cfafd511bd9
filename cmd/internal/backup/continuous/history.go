package continuous

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/target"
)

// history keeps the published generations true, and deletes those that are not needed any more.
type history struct {
	root   *target.Target
	notes  *notes
	faults *faults
	log    *slog.Logger

	mu sync.Mutex
	// marks wait to be written.
	marks []mark
}

// mark says that a module has left a generation.
type mark struct {
	id         archive.ID
	module, to string
	at         time.Time
}

func (h *history) addMark(m mark) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m.id != "" && !slices.Contains(h.marks, m) {
		h.marks = append(h.marks, m)
	}
}

// writeMarks returns nil when the target has all marks that were added before.
func (h *history) writeMarks(ctx context.Context) error {
	h.mu.Lock()
	marks := slices.Clone(h.marks)
	h.mu.Unlock()
	for _, m := range marks {
		g, err := h.find(ctx, m.id)
		if g != nil && slices.Contains(g.Staying(), m.module) {
			err = g.MarkLeft(ctx, m.module, m.to, m.at)
		}
		if err != nil {
			return err
		}
		h.mu.Lock()
		h.marks = slices.DeleteFunc(h.marks, func(other mark) bool { return other == m })
		h.mu.Unlock()
	}
	return nil
}

// find returns nil, and no error, for a generation that a restore cannot use.
func (h *history) find(ctx context.Context, id archive.ID) (*archive.Generation, error) {
	g, err := archive.Read(ctx, h.root, id)
	if _, unreadable := errors.AsType[*archive.UnreadableError](err); unreadable || errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // as the comment says
	}
	return g, err
}

// recordMoves gives a generation the node's move records, unless it has them.
func (h *history) recordMoves(ctx context.Context, id archive.ID, records []byte, topology func() json.RawMessage) error {
	g, err := h.find(ctx, id)
	if g == nil || bytes.Equal(bytes.Join(bytes.Fields(g.Moves), nil), bytes.Join(bytes.Fields(records), nil)) {
		return err
	}
	return g.RecordMoves(ctx, records, topology(), time.Now())
}

// saved returns the newest instant that the target has of each module, by the generations in the notes.
func (h *history) saved(ctx context.Context) (map[string]time.Time, error) {
	at, notes := map[string]time.Time{}, h.notes.all()
	for _, id := range h.noted() {
		g, err := h.find(ctx, id)
		var span archive.Span
		if g != nil {
			span, err = g.Span(ctx)
		}
		if err != nil {
			return nil, err
		}
		for module, note := range notes {
			if !span.Empty() && note.Generation == id && slices.Contains(g.Staying(), module) {
				at[module] = span.Last.At.Add(-time.Millisecond) // it was rounded up
			}
		}
	}
	return at, nil
}

// noted returns the generations that the notes name as published at this address.
func (h *history) noted() (ids []archive.ID) {
	for _, note := range h.notes.all() {
		if note.To == h.notes.address && note.Generation != "" && !slices.Contains(ids, note.Generation) {
			ids = append(ids, note.Generation)
		}
	}
	return ids
}

// deleteUnfinished deletes the first copies that earlier streams have left, and returns them. A target that does not let it delete
// does not keep the next copy from beginning.
func (h *history) deleteUnfinished(ctx context.Context) (deleted []archive.ID, _ error) {
	var ids []archive.ID
	for _, note := range h.notes.all() {
		ids = append(ids, note.Unfinished...)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		_, err := archive.Read(ctx, h.root, id)
		if _, unreadable := errors.AsType[*archive.UnreadableError](err); unreadable || err == nil {
			continue
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if err := h.root.Sub(string(id)).DeleteAll(ctx); err == nil {
			deleted = append(deleted, id)
		} else if ctx.Err() == nil {
			h.faults.report(taskRetention, err)
		}
	}
	return deleted, nil
}

// expire deletes the generations that no restore to a time after cutoff needs, and marks those whose clock was ahead.
func (h *history) expire(ctx context.Context, cutoff time.Time) error {
	noted := h.noted()
	if len(noted) == 0 {
		return nil
	}
	found, err := archive.Scan(ctx, h.root)
	if err != nil {
		return err
	}
	for _, g := range found.Generations {
		if !slices.Contains(noted, g.ID) {
			continue
		}
		if err := archive.MarkAhead(ctx, found.Generations, g); err != nil {
			return err
		}
		for _, id := range g.Follows { // a crash has interrupted its deletion
			if dir := h.root.Sub(string(id)); slices.Contains(found.Unfinished, dir.String()) {
				if err := dir.DeleteAll(ctx); err != nil {
					return err
				}
			}
		}
		expired, err := archive.Expired(ctx, found.Generations, g, cutoff)
		if err != nil {
			return err
		}
		for _, old := range expired {
			if err := h.delete(ctx, old.ID); err != nil {
				return err
			}
		}
	}
	return nil
}

// delete hides a generation first, so that no restore finds a part of it.
func (h *history) delete(ctx context.Context, id archive.ID) error {
	dir := h.root.Sub(string(id))
	if err := dir.Delete(ctx, archive.GenerationFile); err != nil {
		return err
	}
	if err := dir.DeleteAll(ctx); err != nil {
		return err
	}
	h.log.Info("deleted a generation of the continuous backup that is older than backup.keep", "generation", string(id))
	return nil
}
