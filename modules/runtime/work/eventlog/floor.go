package eventlog

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"holon/transport/runtime/delivery/model"
)

// queueFloor divides the table of deliveries at an id, and sums up what is left below that. A value does not change once it is shared.
//
// Below the floor lie parked deliveries, which may stay for months, and deleted rows, which PostgreSQL keeps while any older transaction
// is open. No new delivery appears there, and only an operator changes a parked one. So the queue's statements need not read that part.
type queueFloor struct {
	// revision changes when an operator changes deliveries, and when the database is restarted or restored. The floor is then void.
	revision string
	id       int64
	// open lists the deliveries up to id that may still be open, in order. parked counts the others, by subscriber.
	open   []int64
	parked map[string]int
	// expires is when the table is read from its beginning again.
	expires time.Time
}

// maxOpenBelowFloor limits the open deliveries below the floor, because each is looked up by its id.
const maxOpenBelowFloor = 1000

// lastClosedID returns the id up to which no delivery is open.
func (f *queueFloor) lastClosedID() int64 {
	if len(f.open) > 0 {
		return f.open[0] - 1
	}
	return f.id
}

// currentRevision is an SQL expression for queueFloor.revision on PostgreSQL.
const currentRevision = `(SELECT ` + currentEpoch + ` || ' ' || n FROM {desk_changes} WHERE one = 1)`

// isOfEpoch reports whether the floor was read while the SQL expression currentEpoch had the given value.
func (f *queueFloor) isOfEpoch(epoch string) bool { return strings.HasPrefix(f.revision, epoch+" ") }

// hasSummedUp reports whether a delivery, if it exists, is counted as parked.
func (f *queueFloor) hasSummedUp(id int64) bool {
	_, isListed := slices.BinarySearch(f.open, id)
	return id <= f.id && !isListed
}

// addParkedTo adds the parked deliveries below the floor to a count of the others, and sorts the result by subscriber.
func (f *queueFloor) addParkedTo(backlog []model.Backlog) []model.Backlog {
	for subscriber, parked := range f.parked {
		i := slices.IndexFunc(backlog, func(b model.Backlog) bool { return b.Subscriber == subscriber })
		if i < 0 {
			i = len(backlog)
			backlog = append(backlog, model.Backlog{Subscriber: subscriber})
		}
		backlog[i].Parked += parked
	}
	slices.SortFunc(backlog, func(a, b model.Backlog) int { return cmp.Compare(a.Subscriber, b.Subscriber) })
	return backlog
}
