package eventlog

import (
	"time"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// These SQL conditions apply a model.Filter. They use a statement's first eight parameters, which filterArgs returns:
//   - $1 and $2 bound the event's id. They are always set, so that only that range of the primary key is scanned.
//   - $3 and $4 bound the event's time.
//   - $5 is the topic, $6 the pattern of the key and the tenant, $7 the subscriber and $8 the state.
var (
	// These two SQL conditions lack idFilter, because a search for a key applies that to another index.
	eventFilterSQLite   = tenancy.MatchesSQL("$6", "key") + ` AND ` + timeAndTopicFilterSQLite
	eventFilterPostgres = tenancy.MatchesSQL("$6", "key") + ` AND ` + timeAndTopicFilterPostgres

	// These two SQL conditions apply a model.Filter to the table of deliveries, which must have the alias d. They read the
	// delivery's event only if the filter has a time or a topic. So an operator can still find and drop a delivery whose event is
	// gone. With EXISTS, PostgreSQL could scan all events.
	deliveryFilterSQLite = deliveryColumnFilter + ` AND ($3 IS NULL AND $4 IS NULL AND $5 = ''
		OR EXISTS (SELECT 1 FROM {events} WHERE id = d.event AND ` + timeAndTopicFilterSQLite + `))`
	deliveryFilterPostgres = deliveryColumnFilter + ` AND ($3::bigint IS NULL AND $4::bigint IS NULL AND $5 = ''
		OR (SELECT true FROM {events} WHERE id = d.event AND ` + timeAndTopicFilterPostgres + `))`
	deliveryColumnFilter = `d.event >= $1 AND d.event < $2 AND ` + tenancy.MatchesSQL("$6", "d.key") + ` AND ($7 = '' OR d.subscriber = $7)
		AND ($8 = '' OR ` + deliveryState + ` = $8)`
)

const (
	idFilter                 = `id >= $1 AND id < $2`
	timeAndTopicFilterSQLite = `($3 IS NULL OR time >= $3) AND ($4 IS NULL OR time < $4) AND ($5 = '' OR topic = $5)`
	// PostgreSQL needs the casts, because it infers the type of a parameter from its first use.
	timeAndTopicFilterPostgres = `($3::bigint IS NULL OR time >= $3) AND ($4::bigint IS NULL OR time < $4) AND ($5 = '' OR topic = $5)`

	// deliveryState computes the model.State of the delivery d. A delivery with a stored due time counts as retrying, even if it has
	// no failed attempt. The relay stores no due time for a delivery that is only postponed, so that delivery counts as waiting.
	deliveryState = `CASE WHEN d.parked <> 0 THEN 'parked' WHEN d.attempts > 0 OR d.due > 0 THEN 'retrying' ELSE 'waiting' END`
)

// maxIDTimeSkew is how far the timestamp in an event's id may differ from the event's stored time. A filter by time misses events with
// a larger difference. A difference arises if the write had to wait. It also arises after the clock was set back, because ids never
// decrease.
const maxIDTimeSkew = time.Hour

// Ids consist of hexadecimal digits and dashes. aboveAllIDs sorts after every id, and id + successorSuffix sorts between that id and
// the next.
const (
	aboveAllIDs     = "~"
	successorSuffix = " "
)

// filterArgs converts a filter to the SQL parameters $1 to $8 that the filter conditions use, and appends extraArgs.
func filterArgs(db *database, f model.Filter, extraArgs ...any) []any {
	from, below := f.ID, aboveAllIDs
	var since, until any
	if f.ID != "" {
		below = f.ID + successorSuffix
	}
	if f.Before != "" {
		below = min(below, f.Before)
	}
	if !f.Since.IsZero() {
		since = unixMicrosRoundedUp(f.Since)
		from = max(from, minEventIDAt(f.Since.Add(-maxIDTimeSkew)))
	}
	if !f.Until.IsZero() {
		until = unixMicrosRoundedUp(f.Until)
		if !db.onPostgres { // a staged event may get its id long after its time
			below = min(below, minEventIDAt(f.Until.Add(maxIDTimeSkew)))
		}
	}
	keys := string(tenancy.PatternOf(f.Key, f.Tenant))
	return append([]any{from, below, since, until, f.Topic, keys, f.Subscriber, string(f.State)}, extraArgs...)
}

// unixMicrosRoundedUp returns t in microseconds since 1970, rounded up. Stored times are whole microseconds, so "stored < result" holds exactly
// if "stored < t" does.
func unixMicrosRoundedUp(t time.Time) int64 {
	us := t.UnixMicro()
	if t.Nanosecond()%1000 != 0 {
		us++
	}
	return us
}
