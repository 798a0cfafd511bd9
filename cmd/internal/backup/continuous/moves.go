package continuous

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"holon/cmd/internal/backup/continuous/archive"
)

// moveRecorder writes to the target which modules have moved to other nodes. A restore needs this to leave those modules out.
type moveRecorder struct {
	shared *sharedState

	mu sync.Mutex
	// pending holds the departures that are not written yet.
	pending []departure
}

// departure records that a module of a generation has moved to another node.
type departure struct {
	generation archive.ID
	module, to string
	at         time.Time
}

// run writes pending departures and changed move records to the target, until ctx ends or the node is replaced.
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

// queueDeparture adds d to the pending departures. It ignores duplicates, and a departure without a generation.
func (r *moveRecorder) queueDeparture(d departure) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d.generation != "" && !slices.Contains(r.pending, d) {
		r.pending = append(r.pending, d)
	}
}

// writeDepartures writes the pending departures. If it returns nil, none that was queued before the call is still pending.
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

// writeMoveRecords stores the node's move records in a generation, unless the generation has the same records already.
func (r *moveRecorder) writeMoveRecords(ctx context.Context, id archive.ID, records []byte) error {
	g, err := readUsableGeneration(ctx, r.shared.Target, id)
	if g == nil || bytes.Equal(bytes.Join(bytes.Fields(g.Moves), nil), bytes.Join(bytes.Fields(records), nil)) {
		return err
	}
	return g.RecordMoves(ctx, records, r.shared.Topology(), time.Now())
}
