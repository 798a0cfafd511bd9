package continuous

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"holon/cmd/internal/backup/continuous/archive"
)

// moveRecorder records in the backup which modules have moved to other nodes, so that a restore can leave those modules out.
type moveRecorder struct {
	shared *writerDependencies

	mu sync.Mutex
	// pending holds the moves to other nodes that are not recorded in the backup yet.
	pending []moduleDeparture
}

// moduleDeparture describes a module's move to another node, and names the generation (a full copy plus later changes) in which to record
// that move.
type moduleDeparture struct {
	generation archive.ID
	module, to string
	at         time.Time
}

// run keeps the backup's information about moved modules up to date. It returns when ctx ends, or when another node has replaced this
// node.
func (r *moveRecorder) run(ctx context.Context) {
	written := map[archive.ID][]byte{}
	for {
		changed := r.shared.changed.Next()
		err := r.shared.failures.retry(ctx, taskMoves, func(ctx context.Context) error {
			if r.shared.Replaced() {
				return permanentError{errReplaced}
			}
			if err := r.writeQueuedMoves(ctx); err != nil {
				return err
			}
			records := r.shared.Moves().Records
			for _, id := range r.shared.states.publishedGenerationIDs() {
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
		if r.shared.failures.recordResult(taskMoves, nil); !r.shared.waitForChange(ctx, changed) {
			return
		}
	}
}

// queueDeparture queues a module's move to another node, to be recorded in the backup. It ignores a duplicate, and a move with an
// empty d.generation.
func (r *moveRecorder) queueDeparture(d moduleDeparture) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d.generation != "" && !slices.Contains(r.pending, d) {
		r.pending = append(r.pending, d)
	}
}

// writeQueuedMoves records the queued moves of modules in the backup. A nil error means that every move queued before the call is
// recorded.
func (r *moveRecorder) writeQueuedMoves(ctx context.Context) error {
	r.mu.Lock()
	pending := slices.Clone(r.pending)
	r.mu.Unlock()
	for _, d := range pending {
		g, err := readUsableGeneration(ctx, r.shared.Target, d.generation)
		if g != nil && slices.Contains(g.ModulesStillOnNode(), d.module) {
			err = g.RecordDeparture(ctx, d.module, d.to, d.at)
		}
		if err != nil {
			return err
		}
		r.mu.Lock()
		r.pending = slices.DeleteFunc(r.pending, func(other moduleDeparture) bool { return other == d })
		r.mu.Unlock()
	}
	return nil
}

// writeMoveRecords stores the node's list of module moves in the backup with the given ID, unless that backup already has the same
// list.
func (r *moveRecorder) writeMoveRecords(ctx context.Context, id archive.ID, records []byte) error {
	g, err := readUsableGeneration(ctx, r.shared.Target, id)
	if g == nil || bytes.Equal(bytes.Join(bytes.Fields(g.Moves), nil), bytes.Join(bytes.Fields(records), nil)) {
		return err
	}
	return g.RecordMoves(ctx, records, r.shared.Topology(), time.Now())
}
