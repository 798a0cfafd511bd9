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
	shared *sharedState

	mu sync.Mutex
	// pending wait to be written.
	pending []departure
}

// departure says that a module has left a generation.
type departure struct {
	generation archive.ID
	module, to string
	at         time.Time
}

// run tells the target of moves.
func (r *moveRecorder) run(ctx context.Context) {
	written := map[archive.ID][]byte{}
	for {
		changed := r.shared.changed.Next()
		err := r.shared.failures.retry(ctx, taskMoves, func(ctx context.Context) error {
			if r.shared.Replaced() {
				return permanentError{errReplaced}
			}
			if err := r.writeDepartures(ctx); err != nil {
				return err
			}
			records := r.shared.Moves().Records
			for _, id := range r.shared.states.publishedIDs() {
				if id.Node() != r.shared.Node || len(records) == 0 || bytes.Equal(written[id], records) {
					continue
				}
				if err := r.writeMoveRecords(ctx, id, records); err != nil {
					return err
				}
				written[id] = records
			}
			return nil
		})
		if err != nil {
			return
		}
		if r.shared.failures.report(taskMoves, nil); !r.shared.waitForChange(ctx, changed) {
			return
		}
	}
}

func (r *moveRecorder) queueDeparture(d departure) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d.generation != "" && !slices.Contains(r.pending, d) {
		r.pending = append(r.pending, d)
	}
}

// writeDepartures returns nil when the target has all marks that were added before.
func (r *moveRecorder) writeDepartures(ctx context.Context) error {
	r.mu.Lock()
	pending := slices.Clone(r.pending)
	r.mu.Unlock()
	for _, d := range pending {
		g, err := readUsableGeneration(ctx, r.shared.Target, d.generation)
		if g != nil && slices.Contains(g.RemainingModules(), d.module) {
			err = g.RecordDeparture(ctx, d.module, d.to, d.at)
		}
		if err != nil {
			return err
		}
		r.mu.Lock()
		r.pending = slices.DeleteFunc(r.pending, func(other departure) bool { return other == d })
		r.mu.Unlock()
	}
	return nil
}

// writeMoveRecords gives a generation the node's move records, unless it has them.
func (r *moveRecorder) writeMoveRecords(ctx context.Context, id archive.ID, records []byte) error {
	g, err := readUsableGeneration(ctx, r.shared.Target, id)
	if g == nil || bytes.Equal(bytes.Join(bytes.Fields(g.Moves), nil), bytes.Join(bytes.Fields(records), nil)) {
		return err
	}
	return g.RecordMoves(ctx, records, r.shared.Topology(), time.Now())
}
