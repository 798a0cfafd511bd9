package flow

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// Admin serves an operator's commands for the modules with flows on one node.
type Admin []*Upkeep

// listedStatuses has the statuses of runs, in the order of an operator's interest.
var listedStatuses = []Status{Parked, Undoing, Running, Waiting, Undone, Dropped, Done}

// List returns up to limit runs: parked ones first and finished ones last, and the newest of a status first. An empty flow or status matches
// all, and the status "failing" matches the runs that retry a step. key is a tenancy.Pattern.
func (a Admin) List(ctx context.Context, flow, key string, only Status, limit int) ([]State, error) {
	if only != "" && only != failing && !slices.Contains(listedStatuses, only) {
		return nil, status.New(status.Invalid, "", "unknown status %q: use one of %v, or %s", only, listedStatuses, failing)
	}
	all := []State{}
	if !tenancy.IsText(key) {
		return all, nil
	}
	for _, u := range a.owners(flow) {
		s := u.store
		found, err := findListed(ctx, s.table, oneLine(s.storedName(flow)), key, only, limit)
		if err != nil {
			return nil, err
		}
		for _, r := range found {
			state, err := s.describe(ctx, new(*r)) // a copy, so that only one run's results are in memory
			if err != nil {
				return nil, err
			}
			all = append(all, state)
		}
	}
	slices.SortFunc(all, func(a, b State) int {
		byStatus := slices.Index(listedStatuses, a.Status) - slices.Index(listedStatuses, b.Status)
		return cmp.Or(byStatus, b.Since.Compare(a.Since))
	})
	return all[:min(len(all), limit)], nil
}

// findListed returns one module's runs for List.
func findListed(ctx context.Context, t *table, flow, key string, only Status, limit int) (found []*record, err error) {
	if only == failing {
		return t.findFailing(ctx, flow, key, limit)
	}
	query := listQuery(only, key != "" && t.db.Tenant() == "")
	add := func(r *record) { found = append(found, r) }
	err = t.forEachRecord(ctx, t.sql, add, t.own(query), flow, key, limit)
	return found, err
}

// listQuery selects the first $3 runs of the flow $1 whose keys match $2, in the order of List. It is one statement, because a run that
// changed its status between two statements would be missed, or listed twice. Each status has a subquery, so that an index serves its limit.
func listQuery(only Status, isWholeKey bool) string {
	filter := tenancy.MatchesSQL("$2", "key") + ` AND status`
	if isWholeKey {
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

// Values are the data of a run, which may be personal or secret. Steps has an element for each of State.Steps.
type Values struct {
	Input, Result json.RawMessage
	Steps         []StepValues
}

// StepValues are the arguments and the result of a step. The result of an await is its event.
type StepValues struct{ Args, Result json.RawMessage }

// StoredKeys returns the stored keys of up to limit runs of a flow that match a pattern. It returns none for a module without tenants, whose
// stored keys are those of the author.
func (a Admin) StoredKeys(ctx context.Context, flow string, pattern tenancy.Pattern, limit int) (keys []string, err error) {
	upkeep, err := a.ownerOf(flow, false)
	if err != nil || upkeep.store.p.DB.Tenant() == "" || !tenancy.IsText(string(pattern)) {
		return nil, err
	}
	s := upkeep.store
	condition := `flow = $1 AND ` + tenancy.MatchesSQL("$2", "key") + ` AND status <> $3 ORDER BY key LIMIT $4`
	runs, err := s.table.find(ctx, condition, oneLine(s.storedName(flow)), string(pattern), string(unstarted), limit)
	for _, r := range runs {
		keys = append(keys, r.key)
	}
	return keys, err
}

// Show returns the run with a stored key, and its values.
func (a Admin) Show(ctx context.Context, flow, key string) (State, Values, error) {
	upkeep, err := a.ownerOf(flow, false)
	if err != nil {
		return State{}, Values{}, err
	}
	r, err := upkeep.store.read(ctx, flow, key)
	if err != nil {
		return State{}, Values{}, err
	}
	state, err := upkeep.store.describe(ctx, r)
	values := Values{Input: r.Input, Result: r.Result}
	for _, s := range r.listedSteps() {
		values.Steps = append(values.Steps, StepValues{s.Args.Value, s.Result})
	}
	return state, values, err
}

// Change applies a verb to the run with a stored key, or to all parked runs of the flow if key is empty. It returns how many runs it has
// changed, and the first error. The verbs are "cancel", "resume", "park", "drop" and "restart". After the first two, " --force" lets the
// running code take a run over, and adds the runs that wait for another release to the parked ones.
func (a Admin) Change(ctx context.Context, verb, flow, key string) (changed int, err error) {
	return a.change(ctx, verb, flow, key, "")
}

// ChangeParked is like [Admin.Change] with an empty key, for the runs of one tenant. An empty tenant matches all.
func (a Admin) ChangeParked(ctx context.Context, verb, flow, tenant string) (changed int, err error) {
	return a.change(ctx, verb, flow, "", tenancy.PatternOf("", tenant))
}

func (a Admin) change(ctx context.Context, verb, flow, key string, parked tenancy.Pattern) (changed int, err error) {
	upkeep, err := a.ownerOf(flow, verb != "drop")
	if err != nil {
		return 0, err
	}
	defer upkeep.RunOnce(ctx)
	s := upkeep.store
	verb, isForced := strings.CutSuffix(verb, " --force")
	c := command{store: s, isByOperator: true, namesRun: key != "", isForced: isForced}
	edit := map[string]editFunc{"cancel": c.cancel, "resume": c.resume, "park": c.park, "drop": c.drop, "restart": c.restart}[verb]
	keys := []string{key}
	if key == "" {
		keys, err = stuckRuns(ctx, s, flow, isForced)
		keys = slices.DeleteFunc(keys, func(stored string) bool { return !parked.Matches(stored) })
	}
	for _, key := range keys {
		runErr := s.change(ctx, flow, key, edit)
		if runErr == nil {
			changed++
		}
		err = cmp.Or(err, runErr)
	}
	return changed, err
}

// stuckRuns returns the keys of a flow's parked runs, and optionally of those that wait for another release.
func stuckRuns(ctx context.Context, s *Store, flow string, includesHeld bool) (keys []string, err error) {
	condition := `status = 'parked'`
	if includesHeld {
		condition += ` OR ` + isActive
	}
	runs, err := s.table.find(ctx, `flow = $1 AND (`+condition+`) ORDER BY since DESC`, oneLine(s.storedName(flow)))
	for _, r := range runs {
		if r.status == Parked || s.problemOf(r) != "" {
			keys = append(keys, r.key)
		}
	}
	return keys, err
}

// ownerOf returns the module that has the runs of a flow. Unless needsCode is true, the module may no longer have the flow itself.
func (a Admin) ownerOf(flow string, needsCode bool) (*Upkeep, error) {
	notFound := status.New(status.NotFound, "flow_not_found", "no module of this node has a flow %q", flow)
	owners := a.owners(flow)
	if flow == "" || len(owners) == 0 {
		return nil, notFound
	}
	if needsCode && owners[0].store.flows[flow] == nil {
		return nil, notFound
	}
	return owners[0], nil
}

// Has reports whether a module of this node declares a flow.
func (a Admin) Has(flow string) bool {
	_, err := a.ownerOf(flow, true)
	return err == nil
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
