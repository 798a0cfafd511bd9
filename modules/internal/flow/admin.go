package flow

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"holon/transport/status"
)

// Admin serves an operator's commands for the modules with flows on one node.
type Admin []*Upkeep

// listedStatuses has the statuses of runs, in the order of an operator's interest.
var listedStatuses = []Status{Parked, Undoing, Running, Waiting, Undone, Dropped, Done}

// List returns up to limit runs: parked ones first and finished ones last, and the newest of a status first. An empty flow, key or status
// matches all.
func (a Admin) List(ctx context.Context, flow, key string, only Status, limit int) ([]State, error) {
	if only != "" && !slices.Contains(listedStatuses, only) {
		return nil, status.New(status.Invalid, "", "unknown status %q: use one of %v", only, listedStatuses)
	}
	query := listQuery(only, key != "")
	all := []State{}
	for _, u := range a.owners(flow) {
		s := u.store
		add := func(r *record) { all = append(all, r.state(s.p.DB.Module())) }
		if err := forEachRecord(ctx, s.table.sql, add, s.table.own(query), oneLine(s.storedName(flow)), oneLine(key), limit); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(all, func(a, b State) int {
		byStatus := slices.Index(listedStatuses, a.Status) - slices.Index(listedStatuses, b.Status)
		return cmp.Or(byStatus, b.Since.Compare(a.Since))
	})
	return all[:min(len(all), limit)], nil
}

// listQuery selects the first $3 runs of the flow $1 with the key $2, in the order of List. It is one statement, because a run that changed
// its status between two statements would be missed, or listed twice. Each status has a subquery, so that an index serves its limit.
func listQuery(only Status, hasKey bool) string {
	filter := `$2 = '' AND status`
	if hasKey {
		filter = `key = $2 AND status || ''` // the concatenation makes the planner use the primary key
	}
	var subqueries []string
	for position, listed := range listedStatuses {
		if only == "" || only == listed {
			subqueries = append(subqueries, fmt.Sprintf(`SELECT * FROM (SELECT *, %d AS status_order FROM {holon_flow_runs}
				WHERE $1 IN ('', flow) AND %s = '%s' ORDER BY since DESC LIMIT $3) AS newest`, position, filter, listed))
		}
	}
	return `SELECT ` + columns + ` FROM (` + strings.Join(subqueries, ` UNION ALL `) + `) AS runs ORDER BY status_order, since DESC LIMIT $3`
}

// owners returns the module of a flow if this node has it, or all modules for "".
func (a Admin) owners(flow string) Admin {
	return slices.DeleteFunc(slices.Clone(a), func(u *Upkeep) bool { return flow != "" && !strings.HasPrefix(flow, u.store.p.DB.Module()+".") })
}

// Change applies the verb "cancel", "resume" or "drop" to a run, or to all parked runs of the flow if key is empty. It returns how many runs
// it has changed, and the first error.
func (a Admin) Change(ctx context.Context, verb, flow, key string) (changed int, err error) {
	upkeep, err := a.ownerFor(verb, flow)
	if err != nil {
		return 0, err
	}
	defer upkeep.RunOnce(ctx)
	s := upkeep.store
	changes := map[string]func(context.Context, string, string, Requester) error{"cancel": s.Cancel, "resume": s.Resume, "drop": s.drop}
	change := changes[verb]
	if key != "" {
		if err := change(ctx, flow, key, byOperator); err != nil {
			return 0, err
		}
		return 1, nil
	}
	parked, err := a.List(ctx, flow, "", Parked, math.MaxInt32)
	for _, r := range parked {
		runErr := change(ctx, flow, r.Key, byOperatorInBulk)
		if runErr == nil {
			changed++
		}
		err = cmp.Or(err, runErr)
	}
	return changed, err
}

// ownerFor returns the module that can apply a verb to the runs of a flow. The runs of a flow that the module no longer has can be dropped.
func (a Admin) ownerFor(verb, flow string) (*Upkeep, error) {
	notFound := status.New(status.NotFound, "flow_not_found", "no module of this node has a flow %q", flow)
	owners := a.owners(flow)
	if flow == "" || len(owners) == 0 {
		return nil, notFound
	}
	if verb != "drop" && owners[0].store.flows[flow] == nil {
		return nil, notFound
	}
	return owners[0], nil
}

// Parked returns the recent number of parked runs, for each module that has any. It reads only memory.
func (a Admin) Parked() map[string]int {
	counts := make(map[string]int)
	for _, u := range a {
		if n := u.parked.Load(); n > 0 {
			counts[u.store.p.DB.Module()] = int(n)
		}
	}
	return counts
}
