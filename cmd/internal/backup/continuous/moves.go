package continuous

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"holon/cmd/internal/backup/continuous/archive"
)

// moveRecorder records in the target which modules have moved.
type moveRecorder struct {
	shared *shared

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

// run tells the target of moves.
func (r *moveRecorder) run(ctx context.Context) {
	told := map[archive.ID][]byte{}
	for {
		news := r.shared.news.Next()
		err := r.shared.faults.retry(ctx, taskMarks, func(ctx context.Context) error {
			if r.shared.Replaced() {
				return finalError{errReplaced}
			}
			if err := r.writeMarks(ctx); err != nil {
				return err
			}
			records := r.shared.Moves().Records
			for _, id := range r.shared.notes.noted() {
				if id.Node() != r.shared.Node || len(records) == 0 || bytes.Equal(told[id], records) {
					continue
				}
				if err := r.recordMoves(ctx, id, records); err != nil {
					return err
				}
				told[id] = records
			}
			return nil
		})
		if err != nil {
			return
		}
		if r.shared.faults.report(taskMarks, nil); !r.shared.await(ctx, news) {
			return
		}
	}
}

func (r *moveRecorder) addMark(m mark) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.id != "" && !slices.Contains(r.marks, m) {
		r.marks = append(r.marks, m)
	}
}

// writeMarks returns nil when the target has all marks that were added before.
func (r *moveRecorder) writeMarks(ctx context.Context) error {
	r.mu.Lock()
	marks := slices.Clone(r.marks)
	r.mu.Unlock()
	for _, m := range marks {
		g, err := find(ctx, r.shared.Target, m.id)
		if g != nil && slices.Contains(g.Staying(), m.module) {
			err = g.MarkLeft(ctx, m.module, m.to, m.at)
		}
		if err != nil {
			return err
		}
		r.mu.Lock()
		r.marks = slices.DeleteFunc(r.marks, func(other mark) bool { return other == m })
		r.mu.Unlock()
	}
	return nil
}

// recordMoves gives a generation the node's move records, unless it has them.
func (r *moveRecorder) recordMoves(ctx context.Context, id archive.ID, records []byte) error {
	g, err := find(ctx, r.shared.Target, id)
	if g == nil || bytes.Equal(bytes.Join(bytes.Fields(g.Moves), nil), bytes.Join(bytes.Fields(records), nil)) {
		return err
	}
	return g.RecordMoves(ctx, records, r.shared.Topology(), time.Now())
}
