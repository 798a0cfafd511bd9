package eventlog

import (
	"context"
	"database/sql"
	"math"
	"slices"
	"sync"
	"time"

	"holon/transport/events"
)

var (
	selectBacklog = logSQL.addForSQLite(`SELECT b.subscriber, b.open, b.replays, b.retrying, b.parked, e.time
		FROM (` + backlogColumns + ` FROM {deliveries} GROUP BY subscriber) b LEFT JOIN {events} e ON e.id = b.oldest ORDER BY b.subscriber`)
	selectFirstCountedIDs   = logSQL.addForPostgres(`SELECT id FROM ` + countedRows + ` ORDER BY id LIMIT $4`)
	selectBacklogAboveFloor = logSQL.addForPostgres(`SELECT b.subscriber, b.open, b.replays, b.retrying, b.parked, (SELECT time FROM {events} WHERE id = b.oldest)
		FROM (` + backlogColumns + ` FROM ` + countedRows + ` GROUP BY subscriber) AS b UNION ALL ` + stagedBacklog + ` ORDER BY 1`)
	// selectHasNoBacklog tests that nothing is staged, and that no delivery has an id above $1 of the epoch $2.
	selectHasNoBacklog = logSQL.addForPostgres(`SELECT (SELECT min(id) FROM {deliveries} WHERE id > $1) IS NULL
		AND $2 = (SELECT ` + currentEpoch + `) AND NOT (` + hasStaged + `)`)
)

const (
	// countedRows is a subquery for the deliveries to count as backlog. It returns those whose ids are listed in $2, and up to $4 more
	// with ids above $1.
	//
	// A restart or restore of the database invalidates $1 and $2. To detect that, $3 is the value that the SQL expression currentEpoch
	// had when they were computed. If the value has changed, the subquery starts at the first delivery.
	countedRows = `(SELECT d.* FROM json_array_elements_text($2::json) AS value, LATERAL (
				SELECT id, event, subscriber, replay, attempts, parked FROM {deliveries} WHERE ` + idEqualsValue + `
			) AS d WHERE $3 = (SELECT ` + currentEpoch + `)
		UNION ALL (SELECT id, event, subscriber, replay, attempts, parked FROM {deliveries}
			WHERE id > (SELECT CASE WHEN $3 = ` + currentEpoch + ` THEN $1::bigint ELSE 0 END) ORDER BY id LIMIT (SELECT $4::bigint))
		) AS deliveries`
	// maxIDsBelowFloor limits how many old deliveries are looked up by id when the backlog is counted. Newer deliveries are found by a
	// range scan. If there are more old deliveries than this, the scan starts early enough to cover the rest.
	maxIDsBelowFloor = 1000
	// fullCountInterval is how often a backlog count scans the whole table of deliveries, so that rows which an operator has inserted
	// with SQL are counted too.
	fullCountInterval = time.Minute
)

// backlogColumns computes the backlog of one subscriber. The statement that uses it adds FROM and GROUP BY.
const backlogColumns = `SELECT subscriber, count(*) FILTER (WHERE parked = 0) AS open,
	count(*) FILTER (WHERE parked = 0 AND replay <> '') AS replays, count(*) FILTER (WHERE parked = 0 AND attempts > 0) AS retrying,
	count(*) FILTER (WHERE parked <> 0) AS parked, min(CASE WHEN parked = 0 AND replay = '' THEN event END) AS oldest`

// backlogCounter counts the unfinished deliveries on PostgreSQL without scanning their table from its start. Such a scan would also
// read all deleted rows, which PostgreSQL keeps while any older transaction is open.
//
// The counter scans only the ids above a lower bound, the floor. It raises the floor only to ids below which no new delivery can
// appear. It remembers the few deliveries that remain below the floor, and looks them up by id.
type backlogCounter struct {
	db      *database
	horizon *committedIDTracker

	mu sync.Mutex
	// epoch is a value that changes when the database is restarted or restored, which invalidates the next two fields. floor is the
	// delivery id above which the table is scanned. idsBelowFloor lists the deliveries up to floor that may still exist. resetAt is
	// when floor was last set to 0. mu guards these four fields.
	epoch         string
	floor         int64
	idsBelowFloor []int64
	resetAt       time.Time
}

// count returns the number of unfinished deliveries of each subscriber. To keep its table scan short, it first skips the ids at which
// no new delivery can appear.
func (c *backlogCounter) count(ctx context.Context, q preparedStatements) ([]events.Backlog, error) {
	horizon, epoch := c.horizon.lastCommittedOrAbandonedID()
	c.mu.Lock()
	if epoch != c.epoch || time.Since(c.resetAt) >= fullCountInterval {
		c.epoch, c.floor, c.idsBelowFloor, c.resetAt = epoch, 0, nil, time.Now()
	}
	floor, below := c.floor, c.idsBelowFloor
	c.mu.Unlock()
	var isEmpty bool // one statement shows this for all idle modules
	if len(below) == 0 && c.db.combine(ctx, "backlog", selectHasNoBacklog, &isEmpty, floor, epoch) && isEmpty {
		c.setFloor(epoch, horizon, nil)
		return nil, nil
	}
	if horizon > floor {
		first, err := queryAll(ctx, q[selectFirstCountedIDs], scanValue[int64], floor, jsonArray(below), epoch, maxIDsBelowFloor)
		if err != nil {
			return nil, err
		}
		if floor = horizon; len(first) == maxIDsBelowFloor {
			floor = min(floor, first[maxIDsBelowFloor-1])
		}
		n, _ := slices.BinarySearch(first, floor+1)
		below = first[:n]
		c.setFloor(epoch, floor, below)
	}
	return queryAll(ctx, q[selectBacklogAboveFloor], scanBacklog, floor, jsonArray(below), epoch, math.MaxInt64)
}

// setFloor records a floor and the deliveries below it, unless their epoch has ended.
func (c *backlogCounter) setFloor(epoch string, floor int64, below []int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if epoch == c.epoch {
		c.floor, c.idsBelowFloor = floor, below
	}
}

func scanBacklog(r rowScanner, b *events.Backlog) error {
	var oldest sql.NullInt64
	err := r.Scan(&b.Subscriber, &b.Open, &b.Replays, &b.Retrying, &b.Parked, &oldest)
	if oldest.Valid {
		b.Oldest = fromUnixMicros(oldest.Int64)
	}
	return err
}
