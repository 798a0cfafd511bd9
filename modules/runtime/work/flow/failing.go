package flow

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"holon/modules/runtime/work/failingwork"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tenancy/closedtenants"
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

// countFailing counts the failing runs of each flow, and gives the error of one.
func (t *table) countFailing(ctx context.Context) ([]failingwork.Work, error) {
	ctx, cancel := context.WithTimeout(ctx, failingCountTimeout)
	defer cancel()
	byFlow := make(map[string]failingwork.Work)
	add := func(r *record) {
		if r.isFailing() {
			reason := r.lastStep().String() + ": " + r.lastStep().Error
			module := t.db.Module()
			w := cmp.Or(byFlow[r.flow], failingwork.Work{Kind: failingwork.Runs, Module: module, Name: module + "." + r.flow, Reason: reason})
			w.Count++
			byFlow[r.flow] = w
		}
	}
	err := t.forEachRecord(ctx, t.sql, add, t.own(`SELECT `+columns+` FROM {holon_flow_runs} WHERE `+mayBeFailing))
	return slices.Collect(maps.Values(byFlow)), err
}

// failingCounter counts the failing runs of a module. A count reads all active runs, so it happens only while somebody asks for the result.
type failingCounter struct {
	table     *table
	requested chan struct{}

	// mu guards counts and nextCountAt.
	mu          sync.Mutex
	counts      []failingwork.Work
	nextCountAt time.Time
}

// lastCount returns the result of the last count, and requests a new one.
func (c *failingCounter) lastCount() []failingwork.Work {
	wake.Notify(c.requested)
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts
}

// run counts after each request, until ctx ends.
func (c *failingCounter) run(ctx context.Context) {
	for {
		select {
		case <-c.requested:
			c.countIfDue(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// countIfDue counts, unless the pause after the last count still lasts or another count is running.
func (c *failingCounter) countIfDue(ctx context.Context) {
	began := time.Now()
	if !c.beginCount(began) {
		return
	}
	counts, err := c.table.countFailing(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil { // the module's health check reports a database that cannot be read
		c.counts = counts
	}
	c.nextCountAt = time.Now().Add(max(upkeepInterval, failingCountPauseFactor*time.Since(began)))
}

func (c *failingCounter) beginCount(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Before(c.nextCountAt) {
		return false
	}
	c.nextCountAt = now.Add(failingCountTimeout)
	return true
}

// FailingWork implements failingwork.Reporter. The runs are counted in the background, and only after a call. So the first result after
// a long pause is outdated, unless [Admin.CountFailing] comes before it.
func (u *Upkeep) FailingWork() []failingwork.Work {
	return slices.Concat(u.failing.lastCount(), u.store.reporter.undoneRuns.list(u.store.p.DB.ClosedTenants()))
}

// CountFailing brings the counts of failing runs up to date, unless they are only some seconds old.
func (a Admin) CountFailing(ctx context.Context) {
	for _, u := range a {
		u.failing.countIfDue(ctx)
	}
}

// undoneRuns counts the runs that this node has undone since their module started, by flow and kind.
type undoneRuns struct {
	module string

	mu     sync.Mutex
	counts []undoneCount
}

// undoneCount has the reason of the last run that it counts. lastKey is that run's stored key.
type undoneCount struct {
	failingwork.Work
	lastKey string
}

// add counts a run that was just undone. label is from classifyReason.
func (u *undoneRuns) add(flow, label string, r *record) {
	w := failingwork.Work{Kind: failingwork.UndoneRuns, Module: u.module, Name: flow, Count: 1, Reason: cmp.Or(r.Error, r.Reason), At: time.Now().UTC()}
	switch label {
	case "canceled":
		return
	case "refused":
		w.Kind = failingwork.RefusedRuns
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if i := slices.IndexFunc(u.counts, func(o undoneCount) bool { return o.Kind == w.Kind && o.Name == flow }); i >= 0 {
		w.Count += u.counts[i].Count
		u.counts = slices.Delete(u.counts, i, i+1)
	}
	u.counts = append(u.counts, undoneCount{w, r.key})
}

// list returns the counts, without the reasons of closed tenants.
func (u *undoneRuns) list(closed *closedtenants.Set) (all []failingwork.Work) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, c := range u.counts {
		if closed.OwnsKey(c.lastKey) {
			c.Reason = "its tenant was erased"
		}
		all = append(all, c.Work)
	}
	return all
}
