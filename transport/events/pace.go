package events

import "time"

// pace says how an applier divides effects into transactions. A file has one writer, so there it is one batch after the other. So it is on a
// server as long as handlers only write: their statements travel together. But a handler that reads waits for a round trip each time, and then
// several small batches run at once. The server keeps them in one order. If it has to undo many for that, it is one batch again for a while.
type pace struct {
	// width is how many batches are written at once, and size how many effects each has at most.
	width, size int
	shared      bool
	// limit caps the size after conflicts. It drops to half of a contended batch, and rises by one with each batch after that.
	limit int
	// undone rises with each run of a batch that was undone, and falls with each batch that needed only one.
	undone int
	// narrowUntil is when several batches may be tried again.
	narrowUntil time.Time
}

const (
	// The sizes of batches: in a file, on a server, and on a server when handlers wait, which keeps rows locked.
	fileBatch, serverBatch, waitingBatch = 128, 512, 64
	// wideBatches of wideBatch effects run at once. The more effects are under way, the likelier two change the same row.
	wideBatches, wideBatch = 8, 2
	// roundTrip is the least time that a handler takes which waits for a server.
	roundTrip = 150 * time.Microsecond
	// contendedRuns is how often a batch may run before it is divided.
	contendedRuns = 4
	// Batches run one at a time for narrowFor when undone has reached undoneLimit.
	undoneLimit = 24
	narrowFor   = 30 * time.Second
)

func newPace(shared bool) pace {
	if shared {
		return pace{width: 1, size: waitingBatch, limit: serverBatch, shared: true}
	}
	return pace{width: 1, size: fileBatch, limit: serverBatch}
}

// nextSize is how many effects the next batch may have.
func (p *pace) nextSize() int { return min(p.size, p.limit) }

// learn sets the pace by a batch that has ended.
func (p *pace) learn(batch []*turn, now time.Time) {
	p.limit = min(p.limit+1, serverBatch)
	ran, waited, runs := 0, 0, 0
	for _, t := range batch {
		ran, runs = ran+min(t.runs, 1), max(runs, t.runs)
		if t.took >= roundTrip {
			waited++
		}
	}
	if !p.shared || ran == 0 {
		return
	}
	if runs == 1 || p.width == 1 {
		p.undone = max(p.undone-1, 0)
	} else {
		p.undone += runs - 1
	}
	if p.undone >= undoneLimit {
		p.undone, p.narrowUntil = 0, now.Add(narrowFor)
	}
	switch {
	case 2*waited <= ran:
		p.width, p.size = 1, serverBatch
	case now.Before(p.narrowUntil):
		p.width, p.size = 1, waitingBatch
	default:
		p.width, p.size = wideBatches, wideBatch
	}
}
