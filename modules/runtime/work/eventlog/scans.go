package eventlog

import (
	"context"
	"time"
)

// rowsPerRange limits the rows of a large table that one statement of a search reads.
const rowsPerRange = 2048

// These statements return the event id that ends the next range after the id $1. $2 is the size of the range, less one.
var (
	selectEventRangeEnd   = logSQL.addForBothEngines(`SELECT coalesce((SELECT id FROM {events} WHERE id > $1 ORDER BY id LIMIT 1 OFFSET $2), '` + aboveAllIDs + `')`)
	selectReceiptRangeEnd = logSQL.addForBothEngines(`SELECT coalesce((SELECT event FROM {inbox} WHERE event > $1 ORDER BY event LIMIT 1 OFFSET $2), '` + aboveAllIDs + `')`)
)

// idRange has the event ids above after, up to and including upTo.
type idRange struct{ after, upTo string }

// isLast reports whether the range extends to the end of its table.
func (r idRange) isLast() bool { return r.upTo == aboveAllIDs }

// forEachRange divides the events or receipts above the id after into ranges, and calls search for each until that returns false. So a search
// for rare rows never reaches the time limit of a statement, however large the table is. rangeEnd selects the table, and size is
// the number of rows in a range.
func forEachRange(ctx context.Context, db *database, rangeEnd *perEngineSQL, size int, after string, search func(idRange) (more bool, err error)) error {
	for {
		upTo, err := queryValueReadOnly[string](ctx, db, rangeEnd, after, size-1)
		if err != nil {
			return err
		}
		r := idRange{after, upTo}
		if more, err := search(r); err != nil || !more || r.isLast() {
			return err
		}
		after = upTo
	}
}

// nextFullScan returns when to repeat a scan of a whole table that has just ended. Such a scan finds the rows that were changed without
// this node's knowledge, as with SQL. It runs once a minute, or so seldom that it takes a thousandth of the time, but at least hourly.
func nextFullScan(began time.Time) time.Time {
	return time.Now().Add(min(max(1000*time.Since(began), time.Minute), time.Hour))
}
