package flow

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
)

// failing selects the active runs whose open step has failed, and will be tried again. It is a filter, and no run is stored with it.
const failing Status = "failing"

const (
	// failingCountPauseFactor is how many times as long as a count of failing runs the pause after it is, at least.
	failingCountPauseFactor = 20
	// failingCountTimeout limits a count, and so the pause after a database has hung.
	failingCountTimeout = 10 * time.Second
)

// errEnoughRuns ends the reading of a query's rows early.
var errEnoughRuns = errors.New("enough runs were found")

// mayBeFailing selects the active runs that have recorded an error. No index serves it, so it reads all active runs.
const mayBeFailing = isActive + ` AND data LIKE '%"error":%'`

// isFailing reports whether the last attempt of an active run's open step has failed.
func (r *record) isFailing() bool {
	s := r.lastStep()
	return s != nil && s.Error != "" && !s.IsPaused && (s.Status == Waiting || s.Status == Running)
}

// findFailing returns the newest failing runs. An empty flow matches all, and key is a tenancy.Pattern.
func (t *table) findFailing(ctx context.Context, flow, key string, limit int) (found []*record, err error) {
	query := t.own(`SELECT ` + columns + ` FROM {holon_flow_runs} WHERE $1 IN ('', flow) AND ` + tenancy.MatchesSQL("$2", "key") +
		` AND ` + mayBeFailing + ` ORDER BY since DESC`)
	add := func(scan scanFunc) error {
		if len(found) == limit {
			return errEnoughRuns
		}
		r, err := t.scanRecord(scan)
		if err == nil && r.isFailing() {
			found = append(found, r)
		}
		return err
	}
	if err := forEachRow(ctx, t.sql, add, query, flow, key); err != nil && !errors.Is(err, errEnoughRuns) {
		return nil, err
	}
	return found, nil
}

func (t *table) countFailing(ctx context.Context) (count int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, failingCountTimeout)
	defer cancel()
	add := func(r *record) {
		if r.isFailing() {
			count++
		}
	}
	err = t.forEachRecord(ctx, t.sql, add, t.own(`SELECT `+columns+` FROM {holon_flow_runs} WHERE `+mayBeFailing))
	return count, err
}

// failingCounter counts the failing runs of a module. A count reads all active runs, so it happens only while somebody asks for the result.
type failingCounter struct {
	table     *table
	requested chan struct{}
	count     atomic.Int64
}

// lastCount returns the result of the last count, and requests a new one.
func (c *failingCounter) lastCount() int {
	wake.Notify(c.requested)
	return int(c.count.Load())
}

// run counts after each request, with a pause between two counts, until ctx ends.
func (c *failingCounter) run(ctx context.Context) {
	for {
		select {
		case <-c.requested:
		case <-ctx.Done():
			return
		}
		began := time.Now()
		count, err := c.table.countFailing(ctx)
		if err == nil { // the module's health check reports a database that cannot be read
			c.count.Store(count)
		}
		_ = wake.Sleep(ctx, max(upkeepInterval, failingCountPauseFactor*time.Since(began))) // the next round notices the end of ctx
	}
}
