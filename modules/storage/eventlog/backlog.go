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

// A server keeps deleted rows for as long as any older transaction is open, and a count from the start would read them all. No delivery
// can appear below the horizon. So a count reads what lies above a floor, and looks up by id the few that were still there below it.

var (
	selectBacklog = logSQL.sqlite(`SELECT b.subscriber, b.open, b.replays, b.parked, e.time
		FROM (` + backlogColumns + ` FROM deliveries GROUP BY subscriber) b LEFT JOIN events e ON e.id = b.oldest ORDER BY b.subscriber`)
	selectFirstCountedIDs   = logSQL.postgres(`SELECT id FROM ` + countedRows + ` ORDER BY id LIMIT $4`)
	selectBacklogAboveFloor = logSQL.postgres(`SELECT b.subscriber, b.open, b.replays, b.parked, (SELECT time FROM events WHERE id = b.oldest)
		FROM (` + backlogColumns + ` FROM ` + countedRows + ` GROUP BY subscriber) AS b ORDER BY b.subscriber`)
)

const (
	// countedRows are the deliveries with the ids $2, and those above $1. If the epoch $3 is over they are all deliveries.
	countedRows = `(SELECT d.* FROM json_array_elements_text($2::json) AS value, LATERAL (
				SELECT id, event, subscriber, replay, parked FROM deliveries WHERE ` + idEqualsValue + `
			) AS d WHERE $3 = (SELECT ` + currentEpoch + `)
		UNION ALL (SELECT id, event, subscriber, replay, parked FROM deliveries
			WHERE id > (SELECT CASE WHEN $3 = ` + currentEpoch + ` THEN $1::bigint ELSE 0 END) ORDER BY id LIMIT (SELECT $4::bigint))
		) AS deliveries`
	// maxIDsBelowFloor is how many deliveries a count looks up by id. More of them hold the floor back.
	maxIDsBelowFloor = 1000
	// fullCountInterval is how often a count reads from the start all the same, for rows that somebody has loaded with SQL.
	fullCountInterval = time.Minute
)

const backlogColumns = `SELECT subscriber, count(*) FILTER (WHERE parked = 0) AS open,
	count(*) FILTER (WHERE parked = 0 AND replay <> '') AS replays, count(*) FILTER (WHERE parked <> 0) AS parked,
	min(CASE WHEN parked = 0 AND replay = '' THEN event END) AS oldest`

// backlogCounter is where a count of a shared log begins.
type backlogCounter struct {
	horizon *horizon

	mu sync.Mutex
	// Of the deliveries up to id, only those in below can still be there in the epoch. since is when id was 0.
	epoch         string
	floor         int64
	idsBelowFloor []int64
	resetAt       time.Time
}

// count counts the backlog of a shared log.
func (c *backlogCounter) count(ctx context.Context, q statements) ([]events.Backlog, error) {
	horizon, epoch := c.horizon.current()
	c.mu.Lock()
	if epoch != c.epoch || time.Since(c.resetAt) >= fullCountInterval {
		c.epoch, c.floor, c.idsBelowFloor, c.resetAt = epoch, 0, nil, time.Now()
	}
	floor, below := c.floor, c.idsBelowFloor
	c.mu.Unlock()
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
		c.mu.Lock()
		if epoch == c.epoch {
			c.floor, c.idsBelowFloor = floor, below
		}
		c.mu.Unlock()
	}
	return queryAll(ctx, q[selectBacklogAboveFloor], scanBacklog, floor, jsonArray(below), epoch, math.MaxInt64)
}

func scanBacklog(r row, b *events.Backlog) error {
	var oldest sql.NullInt64
	err := r.Scan(&b.Subscriber, &b.Open, &b.Replays, &b.Parked, &oldest)
	if oldest.Valid {
		b.Oldest = fromMicros(oldest.Int64)
	}
	return err
}
