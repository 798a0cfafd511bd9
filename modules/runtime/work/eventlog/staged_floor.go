package eventlog

import "sync/atomic"

// stagedFloor tracks the seq up to which all staged events have been moved to the log. Statements read only the rows above it, because
// PostgreSQL keeps the deleted rows while any older transaction is open.
//
// A lower seq may commit later than a higher one. So the floor passes a seq only after all transactions that could hold it have ended.
type stagedFloor struct {
	horizon  committedIDTracker
	position atomic.Pointer[stagedPosition]
}

// stagedPosition is a floor, which is valid while the SQL expression currentEpoch has the value epoch.
type stagedPosition struct {
	seq   int64
	epoch string
}

// lastStagedQuery selects the highest seq that was assigned. Inserting needs no right on the sequence, so a role may have none. It then
// reads 0, and its floor stays there.
const lastStagedQuery = `SELECT coalesce(CASE WHEN has_sequence_privilege(name, 'USAGE, SELECT') THEN pg_sequence_last_value(name::regclass) END, 0)
	FROM pg_get_serial_sequence('{holon_staged}', 'seq') AS name`

func (f *stagedFloor) current() stagedPosition {
	if p := f.position.Load(); p != nil {
		return *p
	}
	return stagedPosition{}
}

// update raises the floor after a heartbeat. first is the lowest seq that the heartbeat has found above the floor, or nil.
func (f *stagedFloor) update(epoch string, sample writersSnapshot, first *int64) {
	next := stagedPosition{epoch: epoch}
	// The heartbeat's snapshot is older than its sample, so only the previous horizon says which rows it must have seen.
	horizon, horizonEpoch := f.horizon.lastCommittedOrAbandonedID()
	if horizonEpoch == epoch && horizon <= sample.LastID {
		next.seq = horizon
	} else { // the sequence may have been set back
		f.horizon.updateFromSample("", writersSnapshot{})
	}
	if first != nil {
		next.seq = min(next.seq, *first-1)
	}
	f.horizon.updateFromSample(epoch, sample)
	f.position.Store(&next)
}
