package eventlog

import (
	"context"
	"database/sql"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"holon/transport/runtime/delivery/model"
)

// These subqueries return the deliveries whose ids are in the JSON array $2, and the first $3 with ids above $1. On PostgreSQL they guide
// the planner in the same way as selectPoll.
const (
	queueColumns    = `SELECT id, event, subscriber, replay, attempts, parked FROM {deliveries}`
	queueRowsSQLite = `(` + queueColumns + ` WHERE id IN (SELECT value FROM json_each($2))
		UNION ALL SELECT * FROM (` + queueColumns + ` WHERE id > $1 ORDER BY id LIMIT $3))`
	queueRowsPostgres = `(SELECT d.* FROM json_array_elements_text($2::json) AS value, LATERAL (` + queueColumns + ` WHERE ` + idEqualsValue + `) AS d
		UNION ALL (` + queueColumns + ` WHERE id > (SELECT $1::bigint) ORDER BY id LIMIT (SELECT $3::bigint))) AS deliveries`
)

// backlogSQL returns a query for the backlog of each subscriber in rows.
func backlogSQL(rows string) string {
	return `SELECT b.subscriber, b.open, b.replays, b.retrying, b.parked, (SELECT time FROM {events} WHERE id = b.oldest) FROM (
		SELECT subscriber, count(*) FILTER (WHERE parked = 0) AS open,
			count(*) FILTER (WHERE parked = 0 AND replay <> '') AS replays, count(*) FILTER (WHERE parked = 0 AND attempts > 0) AS retrying,
			count(*) FILTER (WHERE parked <> 0) AS parked, min(CASE WHEN parked = 0 AND replay = '' THEN event END) AS oldest
		FROM ` + rows + ` GROUP BY subscriber) AS b`
}

var (
	selectRevision  = logSQL.addForPostgres(`SELECT ` + currentRevision)
	selectQueueRows = logSQL.addPerEngine(
		`SELECT id, subscriber, parked FROM `+queueRowsSQLite+` ORDER BY id`,
		`SELECT id, subscriber, parked FROM `+queueRowsPostgres+` ORDER BY id`)
	// On PostgreSQL, selectBacklog adds the staged events above the floor $5 of the epoch $6. If the revision is not $4, it also adds a row
	// without a subscriber.
	selectBacklog = logSQL.addPerEngine(backlogSQL(queueRowsSQLite), backlogSQL(queueRowsPostgres)+` UNION ALL `+stagedBacklogSQL("$5", "$6")+`
		UNION ALL SELECT '', 0, 0, 0, 0, NULL WHERE $4 NOT IN ('', `+currentRevision+`)`)
	// selectHasNothingNew tests that no delivery has an id above $1 of the revision $2, and that nothing is staged.
	selectHasNothingNew = logSQL.addForPostgres(`SELECT (SELECT min(id) FROM {deliveries} WHERE id > $1) IS NULL
		AND $2 = ` + currentRevision + ` AND ` + firstStagedSQL("$3", "$4") + ` IS NULL`)
)

// backlogCounter counts the unfinished deliveries. With each count it raises the [queueFloor].
type backlogCounter struct {
	db      *database
	horizon *committedIDTracker
	staged  *stagedFloor
	// changes counts the changes of parked deliveries that this process has committed.
	changes *atomic.Int64
	// floor is the result of the last count. Counts may overlap, because each result is valid by itself.
	floor atomic.Pointer[countedFloor]
}

// countedFloor is a floor with the value that backlogCounter.changes had before it was read.
type countedFloor struct {
	queueFloor
	changes int64
}

// currentFloor returns the last floor, or an empty one if that is known to be void. On PostgreSQL, the statement that uses the floor must
// still compare its revision.
func (c *backlogCounter) currentFloor() *queueFloor {
	if f := c.floor.Load(); f != nil && f.changes == c.changes.Load() {
		return &f.queueFloor
	}
	return &queueFloor{}
}

// count returns the number of unfinished deliveries of each subscriber, sorted by name.
func (c *backlogCounter) count(ctx context.Context, q preparedStatements) ([]model.Backlog, error) {
	changes, floor := c.changes.Load(), *c.currentFloor()
	horizon, epoch := c.horizon.lastCommittedOrAbandonedID() // before any read, so that the reads see every delivery up to it
	staged := c.staged.current()
	isFresh := time.Now().Before(floor.expires)
	var hasNothingNew bool // one statement shows this for all idle modules
	if isFresh && len(floor.open) == 0 && floor.isOfEpoch(epoch) &&
		c.db.combine(ctx, "backlog", selectHasNothingNew, &hasNothingNew, floor.id, floor.revision, staged.seq, staged.epoch) && hasNothingNew {
		floor.id = max(floor.id, horizon)
		c.floor.Store(&countedFloor{floor, changes})
		return floor.addParkedTo(nil), nil
	}
	var err error
	if isFresh {
		floor, err = c.raise(ctx, q, floor, horizon, epoch)
	} else {
		floor, err = c.readFromBeginning(ctx, q, horizon, epoch)
	}
	if err != nil {
		return nil, err
	}
	backlog, err := c.countAbove(ctx, q, floor)
	if err == nil && slices.ContainsFunc(backlog, func(b model.Backlog) bool { return b.Subscriber == "" }) {
		floor = queueFloor{}
		backlog, err = c.countAbove(ctx, q, floor)
	}
	if err != nil {
		return nil, err
	}
	c.floor.Store(&countedFloor{floor, changes})
	return floor.addParkedTo(backlog), nil
}

// readFromBeginning returns a new floor.
func (c *backlogCounter) readFromBeginning(ctx context.Context, q preparedStatements, horizon int64, epoch string) (f queueFloor, err error) {
	if c.db.onPostgres {
		if err := q[selectRevision].QueryRowContext(ctx).Scan(&f.revision); err != nil {
			return f, err
		}
	}
	began := time.Now()
	f, err = c.raise(ctx, q, f, horizon, epoch)
	f.expires = nextFullScan(began)
	return f, err
}

// queueRow is the state of one delivery.
type queueRow struct {
	id         int64
	subscriber string
	isParked   bool
}

func scanQueueRow(r rowScanner, d *queueRow) error { return r.Scan(&d.id, &d.subscriber, &d.isParked) }

// raise returns a floor that is as high as possible. On PostgreSQL, no new delivery can appear up to the id horizon of the epoch.
func (c *backlogCounter) raise(ctx context.Context, q preparedStatements, f queueFloor, horizon int64, epoch string) (queueFloor, error) {
	if !c.db.onPostgres { // ids ascend in the order of commits
		if err := q[selectLastDelivery].QueryRowContext(ctx).Scan(&horizon); err != nil {
			return f, err
		}
	} else if !f.isOfEpoch(epoch) {
		horizon = 0
	}
	horizon = max(horizon, f.id)
	listed := f.open
	f.open, f.parked = nil, maps.Collect(maps.All(f.parked))
	for ; len(listed) > 0 || f.id < horizon; listed = nil {
		rows, err := queryAll(ctx, q[selectQueueRows], scanQueueRow, f.id, jsonArray(listed), maxOpenBelowFloor)
		if err != nil {
			return f, err
		}
		for _, d := range rows {
			switch {
			case d.id > horizon:
				f.id = horizon
				return f, nil
			case d.isParked:
				f.parked[d.subscriber]++
			case len(f.open) == maxOpenBelowFloor:
				return f, nil
			default:
				f.open = append(f.open, d.id)
			}
			f.id = max(f.id, d.id)
		}
		if len(rows) < maxOpenBelowFloor {
			f.id = horizon
		}
	}
	return f, nil
}

// countAbove counts the deliveries that the floor has not summed up.
func (c *backlogCounter) countAbove(ctx context.Context, q preparedStatements, f queueFloor) ([]model.Backlog, error) {
	args := []any{f.id, jsonArray(f.open), int64(math.MaxInt64)}
	if c.db.onPostgres {
		staged := c.staged.current()
		args = append(args, f.revision, staged.seq, staged.epoch)
	}
	return queryAll(ctx, q[selectBacklog], scanBacklog, args...)
}

func scanBacklog(r rowScanner, b *model.Backlog) error {
	var oldest sql.NullInt64
	err := r.Scan(&b.Subscriber, &b.Open, &b.Replays, &b.Retrying, &b.Parked, &oldest)
	if oldest.Valid {
		b.Oldest = fromUnixMicros(oldest.Int64)
	}
	return err
}
