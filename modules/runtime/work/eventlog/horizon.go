package eventlog

import (
	"slices"
	"sync"
)

// writersSQL returns a subquery of upsertHeartbeat, which finds the transactions that may still commit a row with an id up to lastID. After
// that id was read, it lists the running transactions that have taken an id. It recognizes them by their lock on relation, which is the
// sequence or its table. The reference to lastID forces this order of the two reads.
//
// pg_locks lists the locks of the whole server, so it is not read if the parameter horizon, of the epoch $4, has reached the last id.
func writersSQL(relation, lastID, horizon string) string {
	return lockHoldersSQL(relation, `(`+lastID+`, last.epoch) <> (`+horizon+`::bigint, $4::text)`)
}

// lockHoldersSQL returns a subquery for the transactions that write to a relation, or wait to. It finds none if the condition is false.
func lockHoldersSQL(relation, condition string) string {
	return `SELECT virtualtransaction FROM pg_locks
		WHERE ` + condition + ` AND relation = '` + relation + `'::regclass AND mode = 'RowExclusiveLock'
			AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`
}

// writersSnapshot records which transactions could still commit a row at one moment. LastID is the highest id that had
// been assigned. Writers are the transactions that had taken an id and were still running.
type writersSnapshot struct {
	LastID  int64
	Writers []string
}

// committedIDTracker tracks the id below which no new delivery can appear, or no new staged event. Every id up to it is either committed or
// abandoned.
//
// At each heartbeat, the relay samples the highest assigned id, and the running transactions that have taken an id. Once all those
// transactions have ended, the tracked id advances to the sampled id. Transactions that have taken no id do not delay this, however
// old they are.
type committedIDTracker struct {
	// samplingMu makes the relay's heartbeats run one at a time. Each heartbeat reads the list of running transactions, and these
	// lists must be applied in the order in which they were read. Lock samplingMu before mu.
	samplingMu sync.Mutex

	// mu guards the fields below. No new row can appear below id. pending holds the next candidate for id, with the transactions
	// that must end first. epoch changes when the database is restarted or restored.
	mu      sync.Mutex
	epoch   string
	id      int64
	pending writersSnapshot
}

// updateFromSample updates and returns the id below which no new row can appear. sample lists the transactions that are now inserting
// rows. epoch is a value that changes when the database is restarted or restored. Such a change resets the id to 0.
func (h *committedIDTracker) updateFromSample(epoch string, sample writersSnapshot) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if epoch != h.epoch {
		h.epoch, h.id, h.pending = epoch, 0, writersSnapshot{}
	}
	if !slices.ContainsFunc(h.pending.Writers, func(w string) bool { return slices.Contains(sample.Writers, w) }) {
		h.id, h.pending = h.pending.LastID, sample
		if len(sample.Writers) == 0 {
			h.id = sample.LastID
		}
	}
	return h.id
}

// lastCommittedOrAbandonedID returns the id below which no new row can appear. A restart or restore of the database invalidates that id. To detect
// this, compare epoch with the value of the SQL expression currentEpoch.
func (h *committedIDTracker) lastCommittedOrAbandonedID() (id int64, epoch string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.id, h.epoch
}
