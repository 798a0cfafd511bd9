package eventlog

import (
	"time"

	"holon/transport/events"
)

// These conditions implement events.Filter. A statement takes the filter as its first eight parameters, which filterArgs returns: $1
// and $2 bound the event's id, $3 and $4 bound its time, $5 is the topic, $6 the key, $7 the subscriber and $8 the state. The bounds
// of the id are always set, so that only that range of the primary key is scanned.
const (
	eventFilterSQLite        = idAndKeyFilter + ` AND ` + timeAndTopicFilterSQLite
	eventFilterPostgres      = idAndKeyFilter + ` AND ` + timeAndTopicFilterPostgres
	idAndKeyFilter           = `id >= $1 AND id < $2 AND ($6 = '' OR key = $6)`
	timeAndTopicFilterSQLite = `($3 IS NULL OR time >= $3) AND ($4 IS NULL OR time < $4) AND ($5 = '' OR topic = $5)`
	// PostgreSQL needs the casts, because it infers the type of a parameter from its first use.
	timeAndTopicFilterPostgres = `($3::bigint IS NULL OR time >= $3) AND ($4::bigint IS NULL OR time < $4) AND ($5 = '' OR topic = $5)`

	// The delivery filters apply to the table deliveries with the alias d. They read a delivery's event only to filter by time or
	// topic. So all other filters still find a delivery whose event is gone, and an operator can drop it.
	deliveryFilterSQLite = deliveryColumnFilter + ` AND ($3 IS NULL AND $4 IS NULL AND $5 = ''
		OR EXISTS (SELECT 1 FROM events WHERE id = d.event AND ` + timeAndTopicFilterSQLite + `))`
	deliveryFilterPostgres = deliveryColumnFilter + ` AND ($3::bigint IS NULL AND $4::bigint IS NULL AND $5 = ''
		OR EXISTS (SELECT 1 FROM events WHERE id = d.event AND ` + timeAndTopicFilterPostgres + `))`
	deliveryColumnFilter = `d.event >= $1 AND d.event < $2 AND ($6 = '' OR d.key = $6) AND ($7 = '' OR d.subscriber = $7)
		AND ($8 = '' OR ` + deliveryState + ` = $8)`

	// deliveryState computes the events.State of the delivery d. A postponed delivery counts as retrying, even if it has no failed
	// attempt.
	deliveryState = `CASE WHEN d.parked <> 0 THEN 'parked' WHEN d.attempts > 0 OR d.due > 0 THEN 'retrying' ELSE 'waiting' END`
)

// maxIDTimeSkew is how far the time in an event's id may differ from the event's time, for a filter by time to find it. They differ if
// the write had to wait, or if the clock was set back, because ids never decrease.
const maxIDTimeSkew = time.Hour

// Ids consist of hexadecimal digits and dashes. aboveAllIDs sorts after every id, and id + successorSuffix sorts between that id and
// the next.
const (
	aboveAllIDs     = "~"
	successorSuffix = " "
)

// filterArgs returns the eight parameters for f, followed by more.
func filterArgs(f events.Filter, more ...any) []any {
	from, below := f.ID, aboveAllIDs
	var since, until any
	if f.ID != "" {
		below = f.ID + successorSuffix
	}
	if f.Before != "" {
		below = min(below, f.Before)
	}
	if !f.Since.IsZero() {
		since = ceilMicros(f.Since)
		from = max(from, minIDAt(f.Since.Add(-maxIDTimeSkew)))
	}
	if !f.Until.IsZero() {
		until = ceilMicros(f.Until)
		below = min(below, minIDAt(f.Until.Add(maxIDTimeSkew)))
	}
	return append([]any{from, below, since, until, f.Topic, f.Key, f.Subscriber, string(f.State)}, more...)
}

// ceilMicros rounds t up to whole microseconds since 1970. A stored time is at or after t exactly if it is at or after the result.
func ceilMicros(t time.Time) int64 {
	us := t.UnixMicro()
	if t.Nanosecond()%1000 != 0 {
		us++
	}
	return us
}
